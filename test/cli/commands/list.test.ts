import { describe, expect, test } from "vitest";
import { onRealStores, startMs } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";

onRealStores();

const parseLines = (text: string) =>
  text
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line));

describe("ls", () => {
  const cli = new CliUnderTest();

  test("prints nothing for an empty namespace", async () => {
    expect(await cli.output(["ls"])).toBe("");
    expect(await cli.output(["ls", "--json"])).toBe("");
  });

  test("prints all keys, page by page", async () => {
    const names = Array.from({ length: 1001 }, (_, i) => `many/${String(i).padStart(4, "0")}`);
    const lines = names.map((key) => JSON.stringify({ key, value: "1" })).join("\n");
    const last = JSON.stringify({ done: true, count: names.length, revision: 1 });
    await cli.output(["import"], { stdin: [`${lines}\n${last}`] });
    const lists = () => cli.requests.filter((each) => each.startsWith("GET /keys?")).length;
    const before = lists();
    expect(await cli.output(["ls", "--prefix", "many/"])).toBe(`${names.join("\n")}\n`);
    expect(lists() - before).toBe(2);
    expect(parseLines(await cli.output(["ls", "--json"])).map(({ name }) => name)).toEqual(names);
    expect(await cli.output(["ls", "--limit", "2", "--reverse"])).toBe("many/1000\nmany/0999\n");
    expect(await cli.output(["ls", "--limit", "1001"])).toBe(`${names.join("\n")}\n`);
    expect(await cli.output(["ls", "--limit", "0"])).toBe("");
    expect(await cli.output(["ls", "--start", "many/0998", "--end", "many/1000"])).toBe(
      "many/0998\nmany/0999\n",
    );
    await cli.output(["del", "--prefix", "many/"]);
    expect(await cli.output(["ls"])).toBe("");
  });

  test("prints attributes and values in one line for each key", async () => {
    const put = ["put", "t/a", "1\t2\n3", "--ttl", "1h", "--content-type", "text/css", "--json"];
    const { revision } = JSON.parse(await cli.output(put));
    await cli.output(["put", "t/b"], { stdin: [Buffer.of(255, 0)] });
    expect(await cli.output(["ls", "--prefix", "t/", "--long", "--values"])).toBe(
      `${revision}\t5\t2027-01-01T01:00:00Z\ttext/css\tt/a\t1\\t2\\n3\n` +
        `${revision + 1}\t2\t-\t-\tt/b\t(2 bytes)\n`,
    );
  });

  test("keeps the numbers of metadata", async () => {
    await cli.output(["put", "m", "1", "--metadata", '{"id":12345678901234567890,"price":1.10}']);
    await cli.output(["put", "m/none", "1", "--metadata", "null"]);
    const [first, second] = (await cli.output(["ls", "--prefix", "m", "--json"])).split("\n");
    expect(first).toContain('"metadata":{"id":12345678901234567890,"price":1.10}');
    expect(second).toContain('"metadata":null');
  });

  test("includes long values in JSON", async () => {
    const long = "ä".repeat(600_000);
    await cli.output(["put", "u"], { stdin: [long] });
    expect(await cli.output(["ls", "--prefix", "u", "--values"])).toBe("u\t(1200000 bytes)\n");
    const [key] = parseLines(await cli.output(["ls", "--prefix", "u", "--values", "--json"]));
    expect(key).toMatchObject({ name: "u", size: 1_200_000, value: long });
  });

  test("escapes control characters of names", async () => {
    const name = "x\u001b]0;title\u0007\ny";
    await cli.output(["put", name, "1"]);
    expect(await cli.output(["ls", "--prefix", "x"])).toBe("./x%1B%5D0;title%07%0Ay\n");
    expect(await cli.output(["ls", "--prefix", "x"], { terminals: ["stdout"] })).toBe(
      "x\\u001b]0;title\\u0007\\ny\n",
    );
  });
});

describe("increment", () => {
  const cli = new CliUnderTest();

  test("prints the sum", async () => {
    expect(await cli.output(["increment", "n"])).toBe("1\n");
    expect(await cli.output(["increment", "n", "5"])).toBe("6\n");
    expect(await cli.output(["increment", "n", "-10", "--min", "-4"])).toBe("-4\n");
    expect(JSON.parse(await cli.output(["increment", "n", "--json"]))).toEqual({
      name: "n",
      value: -3,
    });
    const once = ["increment", "n", "--idempotency-key", "once"];
    expect(await cli.output(once)).toBe(await cli.output(once));
  });

  test("fails with 4 beyond its limits", async () => {
    const hit = ["increment", "hits", "--max", "1", "--ttl", "1m"];
    expect(await cli.output(hit)).toBe("1\n");
    const { code, stderr, stdout } = await cli.run(hit);
    expect([code, stdout]).toEqual([4, ""]);
    expect(stderr).toContain('"hits" is 1');
    expect(JSON.parse(await cli.output(["get", "hits", "--json"])).expires).toBe(
      startMs / 1000 + 60,
    );
  });

  test.each([[["n", "1.5"]], [["n", "x"]], [["n", "--max", "x"]], [["n", "--ttl", "soon"]], [[]]])(
    "refuses %j",
    async (args) => {
      expect((await cli.run(["increment", ...args])).code).toBe(2);
    },
  );
});

describe("touch", () => {
  const cli = new CliUnderTest();
  const expiryOf = async (key: string): Promise<unknown> =>
    JSON.parse(await cli.output(["get", key, "--json"])).expires;

  test("changes the time to live", async () => {
    await cli.output(["put", "a", "x"]);
    expect(await cli.output(["touch", "a", "--ttl", "1m"])).toBe("");
    expect(await expiryOf("a")).toBe(startMs / 1000 + 60);
    expect(JSON.parse(await cli.output(["touch", "a", "--ttl", "none", "--json"]))).toEqual({
      name: "a",
    });
    expect(await expiryOf("a")).toBeNull();
  });

  test("fails without a value, and without a time", async () => {
    expect((await cli.run(["touch", "missing", "--ttl", "1m"])).code).toBe(3);
    expect((await cli.run(["touch", "a"])).code).toBe(2);
    expect((await cli.run(["touch", "a", "--ttl", ""])).code).toBe(2);
  });
});

describe("txn", () => {
  const cli = new CliUnderTest();
  const increment = '{"then":[{"op":"increment","key":"n"}]}';

  test("prints the result, from an argument and from standard input", async () => {
    const { revision, ...result } = JSON.parse(await cli.output(["txn", increment]));
    expect(result).toEqual({ succeeded: true, results: [{ op: "increment", key: "n", value: 1 }] });
    const second = JSON.parse(await cli.output(["txn"], { stdin: [increment] }));
    expect([second.revision, second.results[0].value]).toEqual([revision + 1, 2]);
  });

  test("fails with 4 if a condition does not hold", async () => {
    const body = '{"if":[{"key":"n","exists":false}],"then":[]}';
    const { code, stderr } = await cli.run(["txn", body, "--json"]);
    expect(code).toBe(4);
    expect(JSON.parse(stderr)).toMatchObject({ code: "precondition_failed", failed: [0] });
  });

  test("is applied once with the same idempotency key", async () => {
    const command = ["txn", increment, "--idempotency-key", "once"];
    expect(await cli.output(command)).toBe(await cli.output(command));
    expect(await cli.output(["get", "n"])).toBe("3");
  });
});
