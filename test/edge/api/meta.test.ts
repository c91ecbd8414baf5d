import { describe, expect, test } from "vitest";
import { EdgeUnderTest, gist } from "../edge-under-test.ts";
import { inVirtualTime } from "../virtual-time.ts";

test("livez succeeds even with invalid settings", async () => {
  const response = await new EdgeUnderTest().fetch("/livez", {}, { REPLICAS: "4" });
  expect([response.status, await response.text()]).toEqual([200, "ok\n"]);
});

const open =
  "[!]access control is off: anyone who can reach this store can read and change all data\n";

describe("readyz", () => {
  const ready = async (edge: EdgeUnderTest, query: string, vars = {}): Promise<string> => {
    const response = await edge.fetch(`/readyz${query}`, {}, vars);
    return `${response.status} ${await response.text()}`;
  };

  test("checks the settings without contacting a replica", async () => {
    const edge = new EdgeUnderTest();
    expect(await ready(edge, "")).toBe("200 ok\n");
    expect(await ready(edge, "?verbose")).toBe(`200 [+]config ok\n${open}ok\n`);
    expect(edge.group.got).toEqual([]);
  });

  test("names the invalid setting, also without verbose", async () => {
    const edge = EdgeUnderTest.withLeader();
    const [status, ...rest] = (await ready(edge, "?ns=shop", { REPLICAS: "4" })).split(" ");
    expect(status).toBe("503");
    expect(rest.join(" ")).toMatch(
      /^\[-\]config failed: REPLICAS must be odd.*\n\[-\]read in shop failed: REPLICAS.*\n\[!\].*\nnot ready\n$/,
    );
    expect(edge.group.got).toEqual([]);
  });

  test("does not warn if access control is on", async () => {
    const vars = { KV_ROOT_TOKEN: "r".repeat(32) };
    expect(await ready(new EdgeUnderTest(), "?verbose", vars)).toBe("200 [+]config ok\nok\n");
  });

  test("is public without a namespace, also for a monitor whose token has ended", async () => {
    const vars = { KV_ROOT_TOKEN: "r".repeat(32) };
    const statusOf = async (query: string): Promise<number> => {
      const headers = { Authorization: "Bearer expired" };
      return (await new EdgeUnderTest().fetch(`/readyz${query}`, { headers }, vars)).status;
    };
    expect([await statusOf(""), await statusOf("?ns=shop")]).toEqual([200, 401]);
  });

  test("names an invalid secret", async () => {
    expect(await ready(new EdgeUnderTest(), "", { KV_ROOT_TOKEN: "short" })).toMatch(
      /^503 \[-\]config failed: KV_ROOT_TOKEN must be a secret/,
    );
  });

  test("with a namespace reads from its leader, also if the key has no value", async () => {
    const edge = EdgeUnderTest.withLeader();
    const { namespace } = edge.group;
    expect(await ready(edge, `?ns=${namespace}`)).toBe("200 ok\n");
    await edge.put("readyz");
    expect(await ready(edge, `?verbose&ns=${namespace}`)).toBe(
      `200 [+]config ok\n[+]read in ${namespace} ok\n${open}ok\n`,
    );
    const atLeader = edge.group.calls.filter(({ replica }) => replica === "1");
    expect(atLeader.map(({ request }) => request.type)).toEqual(["get", "put", "get"]);
  });

  test("fails within its timeout if the namespace has no leader", async () => {
    const edge = new EdgeUnderTest();
    for (const id of ["1", "2", "3"]) edge.group.script(id, "follows");
    const { namespace } = edge.group;
    const query = `?ns=${namespace}&timeout=300`;
    const { value, tookMs } = await inVirtualTime(() => ready(edge, query));
    expect(value).toBe(
      `503 [+]config ok\n[-]read in ${namespace} failed: no leader responded in time\n${open}not ready\n`,
    );
    expect(tookMs).toBeLessThanOrEqual(300);
  });

  test.each(["", "A", "-", "a%2Fb", "n".repeat(64)])("rejects the namespace %j", async (name) => {
    const response = await new EdgeUnderTest().fetch(`/readyz?ns=${name}`);
    expect(await gist(response)).toBe("400 bad_namespace not_applied");
  });

  test.each(["?namespace=shop", "?ns=shop&timeout=1m"])("rejects %s", async (query) => {
    const response = await new EdgeUnderTest().fetch(`/readyz${query}`);
    expect(await gist(response)).toBe("400 bad_parameter not_applied");
  });
});

test.each(["/livez", "/readyz"])("HEAD %s returns no body", async (path) => {
  const response = await new EdgeUnderTest().fetch(path, { method: "HEAD" });
  expect([response.status, response.body]).toEqual([200, null]);
});

test("GET / shows commands that work: with access control, they send a token", async () => {
  const commands = async (vars: object): Promise<string[]> => {
    const response = await new EdgeUnderTest().fetch("/", {}, vars);
    return (await response.text()).split("\n").filter((line) => line.startsWith("  curl "));
  };
  const plain = await commands({});
  expect(plain).toHaveLength(5);
  expect(plain.join("")).not.toContain("TOKEN");
  const header = ' -H "Authorization: Bearer $QUORUMKV_TOKEN"';
  const guarded = await commands({ KV_ROOT_TOKEN: "r".repeat(32) });
  expect(guarded).toEqual(plain.map((command) => `${command}${header}`));
});
