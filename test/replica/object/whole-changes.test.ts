import { beforeEach, expect, test, vi } from "vitest";
import { WholeChanges } from "../../../src/replica/object/whole-changes.ts";
import type { SqlDatabase } from "../../../src/replica/ports.ts";

const limit = "Exceeded allowed rows written in Durable Objects free tier";

beforeEach(() => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  return () => warn.mockRestore();
});

/** Returns a database in which a statement with a binding fails with that message, and the reasons of its aborts. */
function open(): { sql: SqlDatabase; aborts: string[] } {
  const aborts: string[] = [];
  const exec = (_query: string, message?: string): void => {
    if (message !== undefined) throw new Error(message);
  };
  const sql = new WholeChanges({ exec } as SqlDatabase, (reason) => aborts.push(reason));
  sql.isStarting = false;
  return { sql, aborts };
}

test.each([
  ["DELETE", "string or blob too big", ["a change of the storage has failed"]],
  ["SELECT", "out of memory", ["a change of the storage has failed"]],
  ["DELETE", `${limit}.`, [limit]],
  ["SELECT", "no such table: kv", []],
  ["SELECT", "database disk image is malformed", []],
])(
  "[D10] After a write, a %s that fails with '%s' causes the aborts %j",
  (query, message, expected) => {
    const { sql, aborts } = open();
    sql.exec("INSERT");
    expect(() => sql.exec(query, message)).toThrow(message);
    expect(aborts).toEqual(expected);
  },
);

test("[D10] A write that fails first only throws, also after queries and earlier changes", async () => {
  const { sql, aborts } = open();
  sql.exec("INSERT");
  await Promise.resolve();
  sql.exec("SELECT");
  for (let n = 0; n < 2; n++) expect(() => sql.exec("INSERT", limit)).toThrow(limit);
  expect(aborts).toEqual([]);
});
