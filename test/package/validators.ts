/** Programs that use the same collection and queue with each validator. They are type-checked, and then run. */

/** The schema of a user, with a transformation, a default and a nested list. */
export const schemas = {
  Zod: `
    import { z } from "zod";
    const User = z.object({
      email: z.string().toLowerCase(),
      score: z.number().default(0),
      pets: z.array(z.object({ name: z.string() })),
    });`,
  Valibot: `
    import * as v from "valibot";
    const User = v.object({
      email: v.pipe(v.string(), v.toLowerCase()),
      score: v.optional(v.number(), 0),
      pets: v.array(v.object({ name: v.string() })),
    });`,
  ArkType: `
    import { type } from "arktype";
    const User = type({
      email: "string.lower",
      score: "number = 0",
      pets: type({ name: "string" }).array(),
    });`,
};

/** Follows a schema. Its arguments are the URL of the store and a namespace. */
export const usage = `
  import assert from "node:assert/strict";
  import { hasCode, QuorumKV } from "quorumkv";
  import { collection, transact } from "quorumkv/collection";
  import { queue } from "quorumkv/queue";

  const kv = new QuorumKV(process.argv[2]!, { namespace: process.argv[3]! });
  const users = collection("users", User, {
    unique: { email: (user) => user.email },
    index: { score: (user) => user.score },
  });
  const mails = queue("mails", User);

  const given = { email: "Ann@Example.com", pets: [{ name: "Rex" }] };
  const stored = { email: "ann@example.com", score: 0, pets: [{ name: "Rex" }] };
  const saved: typeof stored = await users(kv).put("ann", given);
  assert.deepEqual(saved, stored);
  assert.deepEqual(await kv.get("users/ann", "json"), stored);
  assert.deepEqual(await users(kv).find("email", "ann@example.com"), { id: "ann", value: stored });
  await users(kv).update("ann", (user) => user && { ...user, score: user.score + 1 });
  const { items } = await users(kv).list({ index: "score", where: 1 });
  assert.deepEqual(items, [{ id: "ann", value: { ...stored, score: 1 } }]);

  await mails(kv).enqueue(given);
  const received: (typeof stored)[] = [];
  await mails(kv).drain((job) => void received.push(job.data));
  assert.deepEqual(received, [stored]);

  const wrong = { email: "bob@example.com", pets: [{ name: "Tom" }, { name: 7 }] };
  const namesThePet = (error: unknown): boolean => {
    assert.ok(hasCode(error, "invalid_value"), String(error));
    assert.match(error.message, /does not match its schema: pets\\.1\\.name: \\S/);
    const issues = error.details["issues"] as { path: unknown }[];
    assert.deepEqual(issues.map(({ path }) => path), [["pets", 1, "name"]]);
    return true;
  };
  // @ts-expect-error: the name of a pet is a text.
  await assert.rejects(users(kv).put("bob", wrong), namesThePet);
  // @ts-expect-error: the name of a pet is a text.
  await assert.rejects(mails(kv).enqueue(wrong), namesThePet);
  assert.equal(await users(kv).get("bob"), null);

  export async function mistakes(): Promise<void> {
    // @ts-expect-error: the score is a number.
    (await users(kv).get("ann"))!.score satisfies string;
    // @ts-expect-error: the score is a number.
    (await mails(kv).claim())!.data.score satisfies string;
    // @ts-expect-error: this index is not unique.
    await users(kv).find("score", 1);
    // @ts-expect-error: there is no such index.
    await users(kv).list({ index: "scroe" });
    // @ts-expect-error: there is no such field.
    collection("users", User, { unique: { email: (user) => user.mail } });
    // @ts-expect-error: an idempotency key needs the input.
    await transact(kv, (tx) => users(tx).list(), { idempotencyKey: "a" });
  }`;
