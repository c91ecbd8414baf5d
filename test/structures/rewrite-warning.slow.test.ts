/** What `rewrite` tells its caller about removed fields and duplicates. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection, type RewriteResult } from "../../src/structures/collection.ts";
import { withStore } from "./store.ts";

const Order = z.object({
  lines: z.array(z.object({ sku: z.string() })),
  paid: z.boolean().default(false),
});

test("A rewrite and its dry run each name a removed field once, and return what they always have", () =>
  withStore(async (store) => {
    const warnings: string[] = [];
    const kv = store.open({ warn: (message) => warnings.push(message) });
    const orders = collection("orders", Order)(kv);
    await kv.put("orders/a", { lines: [{ sku: "x" }, { sku: "y", discount: 5 }], note: "secret" });
    await kv.put("orders/b", { lines: [], note: "secret" });
    await kv.put("orders/c", { lines: [], note: "secret", gift: true });
    await kv.put("orders/d", { lines: "invalid", kept: true });
    for (const dryRun of [true, false]) {
      let cursor: string | null = null;
      do {
        const page: RewriteResult = await orders.rewrite({ cursor, dryRun, limit: 1 });
        expect(Object.keys(page).toSorted().join()).toBe(
          dryRun ? "cursor,failed,orphans,outdated" : "cursor,failed",
        );
        cursor = page.cursor;
      } while (cursor !== null);
    }
    expect(
      warnings.map((text) => /rewrite (.*) these .* of orders: (.*?)\. /.exec(text)?.slice(1)),
    ).toEqual([
      ["would remove", "lines[].discount, note"],
      ["would remove", "gift"],
      ["has removed", "lines[].discount, note"],
      ["has removed", "gift"],
    ]);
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
