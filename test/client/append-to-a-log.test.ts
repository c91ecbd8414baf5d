/** Runs the examples of docs/guides/append-to-a-log.md. append-to-a-log.cluster.test.ts runs its Worker and its page. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { onRealStores } from "../edge/store-under-test.ts";
import { checkedCall, examplesIn, run, toProgram } from "../support/manual/run-examples.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

const path = join(import.meta.dirname, "../../docs/guides/append-to-a-log.md");
const examples = examplesIn(readFileSync(path, "utf8"));

interface Functions {
  writeReply: (id: string, tokens: AsyncIterable<string>) => Promise<void>;
}

async function runExamples() {
  const { kv } = new ClientUnderTest();
  const log = vi.fn<(...values: unknown[]) => void>();
  const clock = { nowMs: 0 };
  const names = {
    kv,
    check: (value: unknown, shown: unknown) => expect(value).toEqual(shown),
    console: { log },
    Date: { now: () => clock.nowMs },
  };
  const program = await toProgram([...examples, "return { writeReply };"]);
  return { kv, log, clock, ...((await run(program, names)) as Functions) };
}

test("The examples have the results that the page shows", async () => {
  expect.assertions(examples.join("\n").match(checkedCall)!.length + 1);
  const { log } = await runExamples();
  const key = expect.stringMatching(/^chats\/42\/messages\/\d{16}$/);
  expect(log.mock.calls).toEqual([[key, { text: "Lisbon" }]]);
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
