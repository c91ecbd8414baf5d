import { describe, expect, test } from "vitest";
import type { Command } from "../../../src/kv/command.ts";
import { initialStateHash, nextStateHash } from "../../../src/kv/hash/state-hash.ts";
import type { RowChange } from "../../../src/kv/write-set.ts";
import type { Row } from "../../../src/kv/table.ts";
import { StateMachineHarness, utf8 } from "../../support/kv/state-machine-harness.ts";
import { bare } from "../../support/kv/row-defaults.ts";

const put = (requestId: string, key = "k"): Command => ({
  type: "put",
  requestId,
  floor: 0,
  key,
  value: utf8(requestId),
  contentType: null,
});
const drop: Command = { type: "delete", requestId: "d", floor: 0, key: "k" };
const row: Row = {
  value: utf8("v"),
  contentType: "a/b",
  ...bare,
  createRevision: 1,
  modRevision: 2,
  version: 3,
};

/** The changes of a command that deletes this row. */
const replacing = (before: Row | null): RowChange[] => [{ key: "k", before, after: null }];

/** Each pair must have different hashes. */
const rows: Record<string, Row | null> = {
  "the row": row,
  "no row": null,
  "another value": { ...row, value: utf8("w") },
  "a longer value": { ...row, value: utf8("v\0") },
  "another content type": { ...row, contentType: "a/c" },
  "an empty content type": { ...row, contentType: "" },
  "no content type": { ...row, contentType: null },
  metadata: { ...row, metadata: "{}" },
  "other metadata": { ...row, metadata: "[]" },
  "an expiry time": { ...row, expiresMs: 1 },
  "a later expiry time": { ...row, expiresMs: 2 },
  "a lease": { ...row, lease: "1" },
  "another creation": { ...row, createRevision: 2 },
  "another revision": { ...row, modRevision: 3 },
  "another version": { ...row, version: 4 },
};

describe("A corrupt row changes the hash", () => {
  test.each([
    ["when it is replaced", put("1")],
    ["when it is deleted", drop],
  ] as const)("%s", (_, command) => {
    const result = { type: "put", created: false, revision: 9 } as const;
    const hashes = Object.values(rows).map((each) =>
      nextStateHash(initialStateHash, command, result, replacing(each)),
    );
    expect(new Set(hashes).size).toBe(hashes.length);
  });

  test.each(["put", "delete"] as const)("of all later states, after a %s of its key", (type) => {
    const hashWith = (tamper: (harness: StateMachineHarness) => void): string => {
      const harness = new StateMachineHarness();
      harness.apply(put("1"));
      tamper(harness);
      harness.apply(put("2", "other"));
      const before = harness.state.hash;
      harness.apply(type === "put" ? put("3") : drop);
      harness.apply(put("4", "other"));
      return `${before} ${harness.state.hash}`;
    };
    const [before, after] = hashWith(() => {}).split(" ");
    const tampered = hashWith((harness) => harness.tamper("k", { version: 2 }));
    // It is not detected before a command writes the key.
    expect(tampered.split(" ")[0]).toBe(before);
    expect(tampered.split(" ")[1]).not.toBe(after);
  });
});

test("The hash of recorded commands never changes", () => {
  const result = { type: "put", created: false, revision: 9 } as const;
  const command = { ...put("1"), contentType: "a/b" } as Command;
  expect(nextStateHash(initialStateHash, command, result, replacing(row))).toBe(
    "2.5b8d5dc5454e8615",
  );
  expect(nextStateHash(initialStateHash, command, result, replacing(null))).toBe(
    "2.c318d6f0e3884dbb",
  );
});
