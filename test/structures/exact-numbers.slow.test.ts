/** Another program can store numbers in a record that JavaScript rounds. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection } from "../../src/structures/collection.ts";
import { withStore } from "./store.ts";

const users = collection("users", z.object({ ids: z.array(z.number()), age: z.number() }));
const ids = '"ids":[12345678901234567890,12345678901234567891]';

test("An update keeps the digits of the numbers that it leaves, also in unknown fields", () =>
  withStore(async ({ kv }) => {
    await kv.put("users/a", `{"other":12345678901234567892,${ids},"age":1.0}`);
    await users(kv).update("a", (old) => ({ ...old!, age: 2 }));
    expect(await kv.get("users/a")).toBe(`{"other":12345678901234567892,${ids},"age":2}`);
  }));

test("A rewrite keeps the digits of the numbers that it leaves", () =>
  withStore(async ({ kv }) => {
    await kv.put("users/a", `{${ids},"years":1}`);
    const change = (old: unknown) => ({ ids: (old as { ids: number[] }).ids, age: 2 });
    await users(kv).rewrite({ change });
    expect(await kv.get("users/a")).toBe(`{${ids},"age":2}`);
  }));
