/** The dashboard's reads of queues. */
import { expect, test } from "vitest";
import { Connection } from "../../src/client/connection.ts";
import { findLetters, queueClientOf, readNamedQueue } from "../../src/ui/store/queues.ts";
import { RestoreUnderTest } from "../cli/restore/restore-under-test.ts";

const { signal } = new AbortController();

test("A search finds quotes and backslashes in the data, also of a letter that a list omits", async () => {
  const store = await RestoreUnderTest.open();
  const letter = (data: unknown): string => JSON.stringify({ data, attempts: 1, error: "refused" });
  await store.putAll({
    "mails:dead/quote": letter({ text: 'say "hi"' }),
    "mails:dead/path": letter([String.raw`C:\tmp`]),
    "mails:dead/large": letter(`${"x".repeat(200_000)}end`),
  });
  const options = { url: "http://store.test", fetch: store.fetch };
  const kv = queueClientOf(new Connection(options, store.namespace));
  const prefix = "mails:dead/";
  const find = async (text: string): Promise<string[]> =>
    (await findLetters(kv, { prefix, start: prefix, text }, signal)).letters.map(({ id }) => id);
  const texts = ['say "hi"', String.raw`c:\tmp`, '"text":', "xend", "other"];
  expect(await Promise.all(texts.map(find))).toEqual([
    ["quote"],
    ["path"],
    ["quote"],
    ["large"],
    [],
  ]);
  expect(await readNamedQueue(kv, "mails", signal)).toMatchObject([{ dead: 3 }]);
  for (const name of ["mail", "mails:d", "a b"])
    expect(await readNamedQueue(kv, name, signal)).toEqual([]);
});
