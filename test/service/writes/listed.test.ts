/** The condition `listed` in the HTTP API. The namespace begins with the key "a" of revision 3. */
import { expect, test } from "vitest";
import { needs } from "../../../src/edge/permissions/needs.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const listed = (key: string, end: string, count = 0, revision = 3) => ({
  key,
  listed: { end, count, revision },
});
const emptyRanges = (length: number) => Array.from({ length }, () => listed("b", "c"));
const statusOf = async (world: World, body: object): Promise<number> =>
  (await world.ask("enam", "POST", "/txn", { body: JSON.stringify(body) })).status;

const cases: readonly (readonly [object[], number])[] = [
  [[listed("a", "a\0", 1)], 200],
  [[listed("", "\u{10ffff}", 1)], 200],
  [[listed("", "a")], 200],
  [[listed("a", "b")], 412],
  [[listed("a", "b", 1, 2)], 412],
  [[listed("a", "b", 1, 99)], 412],
  [[listed("a", "a")], 200],
  [[listed("b", "A")], 200],
  [[listed("b", "A", 1)], 412],
  [[listed("a", "\ud800")], 400],
  [[listed("a", "b", -1)], 400],
  [[{ ...listed("a", "b", 1), exists: true }], 400],
  [emptyRanges(16), 200],
  [emptyRanges(17), 400],
  [[listed("a", "b", 500), listed("b", "c", 500)], 412],
  [[listed("a", "b", 500), listed("b", "c", 501)], 400],
];

test("Bounds and limits are as documented, in reads and in writes", () =>
  inWorld({}, async (world) => {
    for (const op of ["get", "delete"]) {
      for (const [conditions, status] of cases) {
        const body = { if: conditions, then: [{ op, key: "other" }] };
        expect(await statusOf(world, body), JSON.stringify(body)).toBe(status);
      }
    }
  }));

test("An empty end means the same as in a list", () =>
  inWorld({}, async (world) => {
    const { keys } = JSON.parse((await world.succeed("enam", "GET", "/keys?start=a&end=")).text);
    expect(await statusOf(world, { if: [listed("a", "", keys.length)], then: [] })).toBe(200);
  }));

test("The else branch can only read", () =>
  inWorld({}, async (world) => {
    const withElse = (op: string) =>
      statusOf(world, { if: [listed("a", "b")], then: [], else: [{ op, key: "a" }] });
    expect([await withElse("get"), await withElse("delete")]).toEqual([200, 400]);
  }));

test("[P11] A read notices an expired key in the range", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await world.succeed("enam", "PUT", "/keys/r/a?ttl=30", { body: "" });
    const body = { if: [listed("r/", "r0", 1, 4)], then: [] };
    expect(await statusOf(world, body)).toBe(200);
    await world.pause(31_000);
    expect(await statusOf(world, body)).toBe(412);
  }));

test("The condition needs the permission to read the whole range", () => {
  const condition = { type: "listed", to: "c", count: 0, revision: 1 } as const;
  expect(
    needs({ type: "query", if: [{ key: "a", condition }], then: [], else: [] }),
  ).toContainEqual({ right: "read", range: { from: "a", to: "c" } });
});
