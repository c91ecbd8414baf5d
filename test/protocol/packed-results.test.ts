import { expect, test } from "vitest";
import type { VersionedValue } from "../../src/kv/result.ts";
import type { ClientResult, ViewItem } from "../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { packResult, unpackResult } from "../../src/protocol/packed-results.ts";

const bare: VersionedValue = {
  value: null,
  size: 3,
  createRevision: 4,
  modRevision: 5,
  version: 6,
  large: null,
  contentType: null,
  metadata: null,
  expiresMs: null,
  lease: null,
};

// `Required` makes the compiler ask for a sample of each new field.
const full: Required<VersionedValue> = {
  ...bare,
  value: Uint8Array.of(1, 2, 3),
  large: { upload: "upload", size: 3 } satisfies Required<VersionedValue["large"]>,
  contentType: "",
  metadata: "{}",
  expiresMs: 0,
  lease: "lease",
  replacedMs: 7,
};
const fullItem: Required<ViewItem> = { type: "key", key: "a", found: bare, leaseTtlMs: 8 };

/** A value for each subset of the fields. */
const values = Object.entries(full).reduce<VersionedValue[]>(
  (all, [name, field]) => all.flatMap((each) => [each, { ...each, [name]: field }]),
  [bare],
);
const items = values.map((found, i) => ({ type: "key", key: `k${i}`, found }) as const);

const results = {
  list: {
    type: "listed",
    items: [...items, { type: "prefix", prefix: "p/" }],
    rest: { from: "z", to: null },
    revision: 9,
    isKept: true,
  },
  page: { type: "page", items: [...items, fullItem], rest: null },
  transaction: {
    type: "transaction",
    succeeded: false,
    failed: [1],
    revision: 9,
    results: [
      ...[...values, null].map((found) => ({ type: "get", found }) as const),
      { type: "touched", found: true },
    ],
  },
} satisfies Record<string, ClientResult>;

const sent = (result: ClientResult): ClientResult => fromBytes(toBytes(result));

test.each(Object.entries(results))("Each field of a %s arrives, packed or not", (_, result) => {
  expect(unpackResult(sent(packResult(result)))).toEqual(result);
  expect(unpackResult(sent(result))).toEqual(result);
});

test("A packed value has no field names, and no nulls at its end", () => {
  const packed = packResult({ ...results.list, items: items.slice(0, 1) });
  expect(packed).toMatchObject({ items: [["k0", null, 3, 4, 5, 6]] });
});
