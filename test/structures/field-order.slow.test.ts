/** Collections compare values, and not their JSON text. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection } from "../../src/structures/collection.ts";
import { findDifference } from "../../src/structures/json.ts";
import { withStore } from "./store.ts";

const Old = z.object({ percent: z.number(), on: z.boolean() });
const New = z.object({ rollout: z.number(), on: z.boolean() });
const renamed = Old.transform(({ percent, ...rest }) => ({ ...rest, rollout: percent }));
const flags = collection("flags", z.union([New, renamed]));

test.each([
  ['{"a":1,"b":{"c":2,"d":3}}', '{"b":{"d":3,"c":2},"a":1.0}', null],
  ['{"a":{"b":[1,2]}}', '{"a":{"b":[2,1]}}', ["a", "b", "0"]],
  ['{"a":1}', '{"a":1,"b":null}', ["b"]],
  ['{"a":[]}', '{"a":{}}', ["a"]],
  ['{"__proto__":{}}', "{}", ["__proto__"]],
  ["1", '"1"', []],
])("%s and %s differ at %j", (one, other, path) => {
  expect([findDifference(one, other), findDifference(other, one)]).toEqual([path, path]);
});

test("rewrite stores a rename that changes the order of the fields, once", () =>
  withStore(async ({ kv }) => {
    await collection("flags", Old)(kv).put("a", { percent: 30, on: true });
    expect((await flags(kv).rewrite()).failed).toEqual([]);
    const stored = await kv.entry("flags/a", "json");
    expect(stored?.value).toEqual({ rollout: 30, on: true });
    expect((await flags(kv).rewrite({ dryRun: true })).outdated).toEqual([]);
  }));

test("update keeps an unknown field if the schema keeps the order of its input", () =>
  withStore(async ({ kv }) => {
    const known = z.looseObject({}).transform(({ phone: _phone, ...rest }) => rest);
    await kv.put("users/a", { name: "Ann", age: 1, phone: "1" });
    const reversed = known.transform((user) =>
      Object.fromEntries(Object.entries(user).toReversed()),
    );
    await collection("users", reversed)(kv).update("a", (user) => ({ ...user, age: 2 }));
    expect(await kv.get("users/a", "json")).toEqual({ name: "Ann", age: 2, phone: "1" });
  }));

test.each([
  [
    "changes",
    z.object({
      a: z
        .object({ at: z.number().optional(), n: z.number().optional() })
        .transform(({ at }) => (at ? { at, n: 1 } : { at: 1 })),
    }),
    ["a", "n"],
  ],
  ["refuses", z.object({ a: z.object({}).transform(() => "text") }), ["a"]],
])("A schema that %s its own output gets an error with the field", (verb, schema, path) =>
  withStore(async ({ kv }) => {
    await expect(collection("c", schema)(kv).put("x", { a: {} })).rejects.toMatchObject({
      code: "bad_value",
      message: expect.stringContaining(`it ${verb} the field ${path.join(".")} of`),
      details: { path },
    });
  }),
);
