/** Runs the examples of docs/guides/watches-and-logs.md. append-to-a-log.cluster.test.ts runs its Worker and its page. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { hasCode } from "../../src/client/index.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { checkedCall, examplesIn, run, toProgram } from "../support/manual/run-examples.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

const path = join(import.meta.dirname, "../../docs/guides/watches-and-logs.md");
const examples = examplesIn(readFileSync(path, "utf8"));

interface Functions {
  relay: (
    deliver: (id: string, event: unknown) => Promise<unknown>,
    signal: AbortSignal,
  ) => Promise<never>;
  trim: (log: string, keepMs: number) => Promise<number>;
  writeReply: (id: string, tokens: AsyncIterable<string>) => Promise<void>;
}

async function runExamples() {
  const { kv } = new ClientUnderTest();
  const log = vi.fn<(...values: unknown[]) => void>();
  const clock = { nowMs: 0 };
  const names = {
    kv,
    check: (value: unknown, shown: unknown) => expect(value).toEqual(shown),
    console: { log, error: log },
    hasCode,
    Date: { now: () => clock.nowMs },
  };
  const program = await toProgram([...examples, "return { relay, trim, writeReply };"]);
  return { kv, log, clock, ...((await run(program, names)) as Functions) };
}

test("The examples have the results that the page shows", async () => {
  expect.assertions(examples.join("\n").match(checkedCall)!.length + 1);
  const { log } = await runExamples();
  const key = expect.stringMatching(/^chats\/42\/messages\/\d{16}$/);
  expect(log.mock.calls).toEqual([[key, { text: "Lisbon" }]]);
});

test("The relay sends each entry in order, and leaves only one that is not JSON", async () => {
  const { kv, relay } = await runExamples();
  const { key } = await kv.append("outbox/", "a note");
  await kv.append("outbox/", { paid: "orders/8" });
  const [events, stop] = [[] as unknown[], new AbortController()];
  const deliver = async (_: string, event: unknown) => events.push(event) === 2 && stop.abort();
  await expect(relay(deliver, stop.signal)).rejects.toMatchObject({ name: "AbortError" });
  expect(events).toEqual([{ paid: "orders/7" }, { paid: "orders/8" }]);
  expect((await kv.list({ prefix: "outbox/" })).keys).toMatchObject([{ name: key }]);
});

test("trim deletes the entries that are older than the retention time", async () => {
  const { kv, clock, trim } = await runExamples();
  await kv.append("log/", "old");
  vi.setSystemTime(Date.now() + 60_000);
  const { key } = await kv.append("log/", "new");
  clock.nowMs = Date.now();
  expect(await trim("log/", 30_000)).toBe(1);
  expect((await kv.list({ prefix: "log/" })).keys).toMatchObject([{ name: key }]);
});

test("A reply is stored in pieces of 250 ms, and the last one has the rest", async () => {
  const { kv, clock, writeReply } = await runExamples();
  async function* tokens() {
    for (const token of "abcdefg") yield ((clock.nowMs += 100), token);
  }
  await writeReply("a/b", tokens());
  const { keys } = await kv.list({ prefix: "replies/a%2Fb/", values: true, type: "json" });
  expect(keys.map(({ value }) => value)).toEqual([
    { text: "abc" },
    { text: "def" },
    { text: "g", done: true },
  ]);
});
