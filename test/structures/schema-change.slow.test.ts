/** Single cases of the manual's schema changes. seeded-schema-changes.slow.test.ts follows the whole procedures. */
import { expect, test } from "vitest";
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection } from "../../src/structures/collection.ts";
import { build, compileSteps, convert, type Definitions, sectionOf } from "./schema-guide.ts";
import { codeOf, withStore } from "./store.ts";

const replaceField = await compileSteps("Replace a field");
const renameField = await compileSteps("Rename a field");
const changeIndex = await compileSteps("Change an index");

const addIndex = await compileSteps("Add an index");

const check = (value: unknown, shown: unknown): void => expect(value).toEqual(shown);

test("The conversion in the manual keeps the role of a record that is updated before its rewrite", () =>
  withStore(async ({ kv }) => {
    const { step2, step4 } = await replaceField({ kv, check });
    await kv.put("members/bob", { name: "Bob", admin: false });
    await convert(step2!, kv);
    const { keys } = await kv.list({ prefix: "members/", values: true, type: "json" });
    expect(keys.map(({ value }) => value)).toEqual([
      { name: "Anna", role: "admin" },
      { name: "Bob", role: "member" },
    ]);
    expect(await step4!(kv).get("bob")).toEqual({ name: "Bob", role: "member" });
    expect.assertions(3);
  }));

test("A role that one release of the manual revokes stays revoked for the other", () =>
  withStore(async ({ kv }) => {
    const { step1, step2 } = await replaceField({ kv, check });
    await step2!(kv).update("ann", (member) => ({ ...member, role: "member" }));
    expect(await step1!(kv).get("ann")).toEqual({ name: "Anna", admin: false });
    await step2!(kv).update("ann", (member) => ({ ...member, role: "admin" }));
    await step1!(kv).update("ann", (member) => ({ ...member, admin: false as never }));
    expect(await step2!(kv).get("ann")).toEqual({ name: "Anna", role: "member" });
  }));

test("The conversion of an optional field keeps its value", () =>
  withStore(async ({ kv }) => {
    const { users, step2 } = await renameField();
    await users!(kv).put("a", { email: "a", name: "Ann", note: "allergy" });
    expect(await convert(step2!, kv)).toEqual([]);
    expect(await kv.get("users/a", "json")).toEqual({
      email: "a",
      name: "Ann",
      comment: "allergy",
    });
  }));

test("While an index is changed, the owner keeps the address, and old code keeps working", () =>
  withStore(async ({ kv }) => {
    const { users, step1, step3 } = await changeIndex();
    await users!(kv).put("owner", { email: "a", name: "" });
    expect([
      (await step1!(kv).find("email", "a"))?.id,
      await codeOf(step1!(kv).put("second", { email: "a", name: "" })),
      await codeOf(users!(kv).put("b", { email: "b", name: "" })),
      await build(step1!, kv),
      (await step3!(kv).find("email2", "a"))?.id,
    ]).toEqual(["owner", "not_unique", "no error", [], "owner"]);
  }));

/** The last step of "After a rollback", for a deployment whose procedure has no build of its own. */
async function goForward(users: (kv: QuorumKV) => unknown, kv: QuorumKV): Promise<string[]> {
  const rule = "If you have run a build with the older definition, build again with the newer one";
  return sectionOf("After a rollback").includes(rule)
    ? build(users as Definitions[string], kv)
    : [];
}

test("Going forward after a rollback restores an entry that the build of an older schema has moved", () =>
  withStore(async ({ kv }) => {
    const ordersWith = (...more: string[]) =>
      collection("orders", z.object({ status: z.enum(["open", ...more]).catch("open") }), {
        index: { status: (order) => order.status },
      });
    const [older, newer] = [ordersWith(), ordersWith("refunded")];
    const count = (where: string) => newer(kv).count({ index: "status", where });
    await newer(kv).put("a", { status: "refunded" });
    await older(kv).buildIndexes();
    expect(await goForward(newer, kv)).toEqual([]);
    expect([await count("refunded"), await count("open")]).toEqual([1, 0]);
  }));

test("Going forward after a rollback reports a duplicate that an index has admitted before its first build", () =>
  withStore(async ({ kv }) => {
    const { users, step1 } = await addIndex();
    await users!(kv).put("old", { email: "old", name: "Old" });
    await step1!(kv).put("a", { email: "a", name: "Ann" });
    await build(users!, kv);
    await step1!(kv).put("b", { email: "b", name: "Ann" });
    expect(await goForward(step1!, kv)).toEqual([
      expect.stringMatching(/"[ab]" and "[ab]" of users have the same name/),
    ]);
  }));

test("An update of a renamed field keeps the unknown fields, at each depth", () =>
  withStore(async ({ kv }) => {
    const Rollout = z
      .object({ pct: z.number().optional(), percent: z.number().optional() })
      .transform(({ pct, ...rest }) => (pct === undefined ? rest : { ...rest, percent: pct }));
    const flags = collection("flags", z.object({ rollout: Rollout }))(kv);
    await kv.put("flags/a", { pct: 9, rollout: { seed: 7, pct: 1, owner: "ann" } });
    await flags.update("a", () => ({ rollout: { percent: 5 } }));
    expect(await kv.get("flags/a", "json")).toEqual({
      pct: 9,
      rollout: { seed: 7, percent: 5, owner: "ann" },
    });
  }));
