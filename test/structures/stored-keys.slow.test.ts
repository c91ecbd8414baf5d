/** The keys of collections and queues are a stored format. Never record test/fixtures/stored-keys.json again: add another file. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { codeOf, withStore } from "./store.ts";

type Stored = { name: string; value: string; metadata?: unknown; expires?: boolean };

const fixture = new URL("../fixtures/stored-keys.json", import.meta.url);
const recorded = (): Stored[] => JSON.parse(readFileSync(fixture, "utf8"));

const User = z.object({ email: z.string(), team: z.string(), score: z.number(), on: z.boolean() });
const users = collection("users", User, {
  unique: { email: (user) => user.email },
  index: { team: (user) => [user.team, user.score, user.on] },
});
const mails = queue("mails", z.string(), { timeout: "1h", retries: [] });
const ann = { email: "ann@example.com", team: "a/b !ü", score: -2.5, on: true };
const dots = { email: "dots@example.com", team: "red", score: 10, on: false };

async function write(kv: QuorumKV): Promise<Stored[]> {
  await users(kv).put("ann@home/1", ann);
  await users(kv).put("..", dots, { ttl: "1d" });
  for (const data of ["dead", "running"]) await mails(kv).enqueue(data);
  await mails(kv).fail((await mails(kv).claim())!.receipt, new Error("refused"));
  await mails(kv).claim();
  await mails(kv).enqueue("new", { once: "welcome/ann" });
  await mails(kv).enqueue("delayed", { delay: "2h" });
  await kv.delete("a");
  const { keys } = await kv.list({ values: true });
  return keys.map(({ name, value, metadata, expiration }) => ({
    name,
    value,
    metadata,
    expires: expiration ? true : undefined,
  }));
}

/** Removes the times and the random ids. */
const shapes = (keys: Stored[]): string[] =>
  keys
    .map((key) =>
      JSON.stringify(key)
        .replaceAll(/\d{15}\//g, "TIME/")
        .replace(/1970-[\dT:.-]+Z/, "DATE"),
    )
    .map((text) => text.replaceAll(/w[\da-z]{3}-\w+|[\da-f]{8}-[\w-]+/g, "ID"))
    .toSorted();

test("Collections and queues write the recorded keys", () =>
  withStore(async ({ kv }) => {
    const keys = await write(kv);
    // Release 0.5 ignores these additions: the first receipt of a job, the owner of a claim, and the time of a dead letter.
    const expected = recorded();
    for (const key of expected) {
      const attempts = key.value === '"delayed"' ? 0 : "new";
      if (key.name.includes(":data/")) key.metadata = { receipt: `TIME/${attempts}/ID` };
      if (/:due\/\d+\/1\//.test(key.name)) key.metadata = { owner: "ID" };
      if (key.name.includes(":dead/")) key.value = key.value.replace(/}$/, ',"failedAt":"DATE"}');
    }
    expect(shapes(keys)).toEqual(shapes(expected));
  }));

test("Collections and queues read the recorded keys", () =>
  withStore(
    async (store) => {
      const { kv } = store;
      for (const { name, value, metadata } of recorded()) await kv.put(name, value, { metadata });
      expect(await users(kv).find("email", ann.email)).toEqual({ id: "ann@home/1", value: ann });
      const query = { index: "team", where: "red", from: 10 } as const;
      expect((await users(kv).list(query)).items).toEqual([{ id: "..", value: dots }]);
      expect(await codeOf(users(kv).put("bob", ann))).toBe("not_unique");
      for (const { id } of (await users(kv).list()).items) await users(kv).delete(id);
      expect(await store.names("users")).toEqual(["users:indexes"]);

      expect(await mails(kv).enqueue("again", { once: "welcome/ann" })).toBeNull();
      const ran: string[] = [];
      const drain = () =>
        queue(
          "mails",
          z.string(),
        )(kv).drain(({ data, attempt }) => void ran.push(`${data} ${attempt}`));
      await drain();
      expect(ran).toEqual(["new 1"]);
      await store.world.pause(3 * 3_600_000);
      await drain();
      expect(ran).toEqual(["new 1", "running 2", "delayed 1"]);
      expect((await mails(kv).dead.list()).items.map(({ value }) => value)).toEqual([
        { data: "dead", attempts: 1, error: "Error: refused" },
      ]);
    },
    { vars: { SLEEP_AFTER_MS: "1000" } },
  ));
