/** `update` and `rewrite` keep the fields of newer code, and `rewrite` names what it cannot convert. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection } from "../../src/structures/collection.ts";
import { codeOf, withStore } from "./store.ts";

const Order = z.object({
  lines: z.array(z.object({ sku: z.string() })),
  paid: z.boolean().default(false),
});

const tea = { sku: "tea", discount: 20 };
const pot = { sku: "pot", discount: 5 };
type Lines = { sku: string }[];

test.each<[string, object[], (lines: Lines) => Lines, object[] | null]>([
  ["keeps them", [tea, pot], (lines) => lines, [tea, pot]],
  [
    "moves them",
    [tea, pot],
    (lines) => [{ sku: "cup" }, ...lines.toReversed()],
    [{ sku: "cup" }, pot, tea],
  ],
  ["removes one", [tea, pot], (lines) => lines.slice(1), [pot]],
  ["removes one of two equal ones", [tea, tea], (lines) => lines.slice(1), [tea]],
  [
    "edits one without unknown fields",
    [tea, { sku: "a" }],
    ([first]) => [first!, { sku: "b" }],
    [tea, { sku: "b" }],
  ],
  ["edits one", [tea, pot], ([first]) => [first!, { sku: "cup" }], null],
  [
    "removes one of two that only look alike",
    [tea, { sku: "tea" }],
    (lines) => lines.slice(1),
    null,
  ],
])("An update of array elements loses no field if it %s", (_, lines, edit, expected) =>
  withStore(async ({ kv }) => {
    await kv.put("orders/a", { lines });
    const update = collection(
      "orders",
      Order,
    )(kv).update("a", (old) => ({ lines: edit(old!.lines), paid: true }));
    expect([await codeOf(update), await kv.get("orders/a", "json")]).toEqual(
      expected ? ["no error", { lines: expected, paid: true }] : ["bad_value", { lines }],
    );
  }),
);

test("An update can edit an element whose field the schema renames or keeps", () =>
  withStore(async ({ kv }) => {
    const Renamed = z
      .object({ item: z.string().optional(), sku: z.string().optional() })
      .transform(({ sku, item = sku }) => ({ item }));
    await kv
      .txn()
      .put("a/1", [{ sku: "tea" }])
      .put("b/1", [tea])
      .commit();
    await collection("a", z.array(Renamed))(kv).update("1", () => [{ item: "cup" }]);
    const loose = collection("b", z.array(z.looseObject({ sku: z.string() })))(kv);
    await loose.update("1", (old) => [{ ...old![0], sku: "cup" }]);
    expect([await kv.get("a/1", "json"), await kv.get("b/1", "json")]).toEqual([
      [{ item: "cup" }],
      [{ ...tea, sku: "cup" }],
    ]);
  }));

test("A rewrite removes only the fields that `remove` names or `change` deletes", () =>
  withStore(async ({ kv }) => {
    const orders = collection("orders", Order)(kv);
    const stored = { lines: [{ sku: "cup" }, tea], note: "secret" };
    await kv.put("orders/a", stored);
    const message = expect.stringContaining('remove: ["lines[].discount","note"]');
    for (const options of [{}, { dryRun: true }, { remove: ["note"] }])
      expect((await orders.rewrite(options)).failed).toMatchObject([
        { id: "a", error: { code: "bad_value", message } },
      ]);
    expect(await kv.get("orders/a", "json")).toEqual(stored);
    const change = (old: unknown) => ({ lines: (old as typeof stored).lines });
    expect((await orders.rewrite({ change, remove: ["lines[].discount"] })).failed).toEqual([]);
    expect(await kv.get("orders/a", "json")).toEqual({
      lines: [{ sku: "cup" }, { sku: "tea" }],
      paid: false,
    });
  }));

test("A rewrite that only adds fields does not warn", () =>
  withStore(async (store) => {
    const warnings: string[] = [];
    const kv = store.open({ warn: (message) => warnings.push(message) });
    await kv.put("carts/a", { lines: [] });
    await collection("carts", Order)(kv).rewrite();
    expect([warnings, await kv.get("carts/a", "json")]).toEqual([[], { lines: [], paid: false }]);
  }));

test.each([true, false])(
  "A duplicate names both records, but a refused put names neither; dry run: %s",
  (dryRun) =>
    withStore(async ({ kv }) => {
      const options = {
        unique: { email: (user: { email: string }) => user.email },
        allowIncomplete: true,
      };
      const users = collection("users", z.object({ email: z.string() }), options)(kv);
      for (const id of ["ann", "bob"]) await kv.put(`users/${id}`, { email: "a" });
      const message = expect.stringContaining('"bob" and "ann"');
      expect((await users.rewrite({ dryRun })).failed).toMatchObject([
        {
          id: "bob",
          error: { code: "not_unique", message, details: { index: "email", id: "ann" } },
        },
      ]);
      await users.put("eve", { email: "e" });
      await expect(users.put("joe", { email: "e" })).rejects.toThrow(
        /^another record of users has this email$/,
      );
    }),
);
