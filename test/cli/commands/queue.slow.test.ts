/** `quorumkv queue`. */
import { beforeEach, expect, test } from "vitest";
import { z } from "zod";
import { QuorumKV } from "../../../src/client/index.ts";
import { queue } from "../../../src/structures/queue.ts";
import type { Surroundings } from "../cli-under-test.ts";
import { RestoreUnderTest } from "../restore/restore-under-test.ts";

let cli: RestoreUnderTest;
let kv: QuorumKV;

beforeEach(async () => {
  cli = await RestoreUnderTest.open();
  kv = new QuorumKV({ url: "http://store.test", namespace: cli.namespace, fetch: cli.fetch });
});

const run = (line: string, surroundings?: Surroundings) =>
  cli.run(`queue ${line}`.trim().split(" "), surroundings);
const letter = JSON.stringify({ data: 1, attempts: 5, error: "refused" });
const putLetters = (keys: string[]) =>
  cli.putAll(Object.fromEntries(keys.map((key) => [key, letter])));
const numbered = (pattern: string, length: number) =>
  Array.from({ length }, (_, i) => pattern.replace("#", String(i)));

/** Pages of two keys let a small namespace stand for a large one. */
const withSmallPages: Surroundings = {
  fetch: (url, init) =>
    cli.fetch(url.includes("delimiter") ? url.replace("limit=1000", "limit=2") : url, init),
};

async function search(surroundings?: Surroundings) {
  const { code, stdout } = await run("--json --check", surroundings);
  const { queues, complete } = JSON.parse(stdout) as {
    queues: { name: string }[];
    complete: boolean;
  };
  return { code, complete, names: queues.map(({ name }) => name) };
}

test("The list has the figures and the escaped last failure", async () => {
  const mails = queue("shop/mails", z.number(), { retries: ["1h"] })(kv);
  for (const n of [1, 2, 3]) await mails.enqueue(n);
  await mails.fail((await mails.claim())!.receipt, "a\u001B[2J\nb");
  await putLetters(numbered("shop/mails:dead/#", 3));
  expect((await run("")).stdout).toMatch(/\nshop\/mails +2 +\d+ s +1 +3 +\S+Z a\\u001b\[2J\\nb\n$/);
});

test.each(["list #", "list # --check", "dead #", "retry # --all", "delete # --all"])(
  "queue %s says that a name has no queue, but does not fail, since it may be only empty",
  async (line) => {
    await queue("mails", z.number())(kv).enqueue(1);
    const missing = await run(line.replace("#", "mail"));
    expect(missing).toMatchObject({ code: 0, stderr: expect.stringContaining("no such queue") });
    expect((await run(line.replace("#", "mails"))).stderr).not.toContain("no such queue");
  },
);

test("Only a script gets a row for a name without a queue", async () => {
  expect((await run("list mail")).stdout).toMatch(/\nmail +0 /);
  expect((await run("list mail", { terminals: ["stdout"] })).stdout).toBe("");
});

test("--check tells overdue jobs from dead letters", async () => {
  expect((await run("--check")).code).toBe(0);
  await kv.put(`a:due/00${Date.now() - 3_600_000}/new/x`, "");
  expect((await run("--check --max-age 2h")).code).toBe(0);
  await putLetters(["b:dead/x"]);
  expect((await run("--check --max-age 2h")).code).toBe(6);
  expect((await run("--check")).code).toBe(1);
  expect((await run("list b --check")).code).toBe(6);
  expect((await run("")).code).toBe(0);
});

test.each(["--max-age 1m", "ded a", "retry a", "delete a x --all", "dead a:", "list a:"])(
  "queue %s is invalid",
  async (line) => expect((await run(line)).code).toBe(2),
);

test("The search skips keys that no queue can have", async () => {
  const names = ["a", "a-b", "a/b/c", "a0", "aB", "a_", "ab", "z"];
  const others = ["a #", "a.#", "a:#", "a:index/#", "a@#", "a^#", "a`#", "aé#", "s:d#", "é#"];
  await putLetters([
    ...names.map((name) => `${name}:dead/x`),
    ...others.flatMap((each) => numbered(each, 110)),
  ]);
  expect(await search(withSmallPages)).toEqual({ code: 6, complete: true, names });
});

test("The search is bounded, looks behind large folders, and then fails the check", async () => {
  await putLetters([
    ...numbered("a/#", 200),
    ...numbered("shop/b/#", 200),
    "shop/m:dead/x",
    "z:dead/x",
  ]);
  expect(await search(withSmallPages)).toEqual({
    code: 1,
    complete: false,
    names: ["shop/m", "z"],
  });
  expect(cli.requests.filter((line) => line.includes("delimiter"))).toHaveLength(50);
});

test("More than 100 queues make the search incomplete", async () => {
  await putLetters(numbered("q#:dead/x", 101));
  expect((await run("")).stderr).toContain("the search was incomplete");
});

test("Keys like user-7:details neither count as queues nor hide one", async () => {
  await putLetters(["u#:details", "v#:data/x", "w#:due"].flatMap((each) => numbered(each, 110)));
  expect(await search()).toEqual({ code: 0, complete: true, names: [] });
  // A page ends among the data of each queue.
  await putLetters([...numbered("x/a:data/#", 60), ...numbered("z:data/#", 60), "z:dead/x"]);
  await queue("x/a", z.number())(kv).enqueue(1);
  const fetch: typeof cli.fetch = (url, init) =>
    cli.fetch(url.replace("limit=1000", "limit=50"), init);
  expect(await search({ fetch })).toEqual({ code: 6, complete: true, names: ["x/a", "z"] });
});

test("The search covers only the prefixes of the token", async () => {
  await putLetters(["a:dead/x", "b:dead/x", "shop/c:dead/x"]);
  const env = {
    QUORUMKV_TOKEN: `a.${Buffer.from('{"prefixes":["a:","shop/"]}').toString("base64url")}.b`,
  };
  expect((await search({ env, fetch: (url) => cli.fetch(url) })).names).toEqual(["a", "shop/c"]);
});

test("Dead letters are listed and retried beyond one page, with their ids", async () => {
  await putLetters(numbered("a:dead/j#", 120));
  expect((await run("dead a")).stdout.match(/^j\d+\t-\t5\trefused\t1$/gm)).toHaveLength(120);
  expect((await run("retry a j7")).code).toBe(0);
  expect(await queue("a", z.number())(kv).claim()).toMatchObject({ id: "j7", data: 1 });
  expect((await run("retry a j7")).code).toBe(3);
  expect((await run("retry a --all --json")).stdout).toBe('{"retried":119,"skipped":0}\n');
});

test("Malformed letters are listed, skipped by a retry, and deleted", async () => {
  await cli.putAll({
    "a:dead/%": "null",
    "a:dead/b": '{"error":{}}',
    "a:dead/c": "\u009B2J",
    "a:dead/ok": letter,
  });
  await kv.put("a:dead/d", Uint8Array.of(255));
  const { stdout } = await run("dead a");
  expect(stdout.match(/malformed/g)).toHaveLength(4);
  expect(stdout).toContain(String.raw`\u009b2J`);
  expect(await run("retry a --all --json")).toMatchObject({
    code: 4,
    stdout: '{"retried":1,"skipped":4}\n',
  });
  expect((await run("delete a --all --json")).stdout).toMatch(
    /^{"deleted":4,"undo":"quorumkv restore [^"]+"}\n$/,
  );
});

test("A deletion of all letters asks, and leaves other keys", async () => {
  await putLetters([...numbered("a:dead/#", 131), "a:data/1", "a/b:dead/1"]);
  expect([(await run("delete a 1")).code, (await run("delete a 1")).code]).toEqual([0, 3]);
  const refusing = { terminals: ["stdin", "stderr"], stdin: ["n"] } as const;
  expect((await run("delete a --all", refusing)).stderr).toContain("delete 130 dead letters");
  expect((await run("delete a --all --yes", refusing)).stderr).toContain("deleted 130");
  expect(await kv.count()).toBe(2);
});

test("A deletion of all letters leaves those that arrive after the question", async () => {
  await putLetters(["a:dead/1"]);
  const fetch: Surroundings["fetch"] = async (url, init) => {
    const response = await cli.fetch(url, init);
    if (url.includes("count=")) await putLetters(["a:dead/2"]);
    return response;
  };
  await run("delete a --all", { terminals: ["stdin", "stderr"], stdin: ["y"], fetch });
  expect((await kv.list()).keys.map(({ name }) => name)).toEqual(["a:dead/2"]);
});

test.each(["--check", "list a --check", "dead a", "retry a --all", "delete a --all", "delete a x"])(
  "queue %s fails in a namespace that does not exist, and writes nothing",
  async (line) => {
    cli.requests.length = 0;
    const fetch: Surroundings["fetch"] = async (url, init) => {
      const response = await cli.fetch(url, init);
      response.headers.set("KV-Served-By", "1/none");
      return response;
    };
    expect(await run(line, { fetch })).toMatchObject({
      code: 3,
      stderr: expect.stringContaining("does not exist"),
    });
    expect(cli.requests.filter((each) => !each.startsWith("GET"))).toEqual([]);
  },
);
