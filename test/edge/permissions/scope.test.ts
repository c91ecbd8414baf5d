/** Tokens for some of the keys: what they must not change. */
import { expect, test } from "vitest";
import { problemIn } from "../edge-under-test.ts";
import { GuardedStore } from "../access/guarded-store.ts";

test.each([
  ["DELETE", "/history"],
  ["PUT", "/history?keep=1h"],
  ["GET", "/cluster"],
  ["DELETE", "/cluster/members/1"],
])("%s %s needs a token for all keys, since it affects them", async (method, path) => {
  const store = new GuardedStore();
  const token = await store.tokenFor(["admin", "read"], ["cart/"]);
  const problem = await problemIn(await store.send(method, path, { token }));
  expect(problem).toMatchObject({ code: "forbidden", right: "admin" });
});

test("The renewal of a lock keeps no keys that the token cannot write", async () => {
  const store = new GuardedStore();
  const token = await store.tokenFor(["write"], ["cart/"]);
  const renewalOf = async (key: string, revision: unknown): Promise<number> =>
    (await store.send("PUT", `/locks/${key}?token=${String(revision)}`, { token })).status;
  const locked = await store.send("POST", "/locks/cart%2Fy?ttl=60s", { token });
  const lock = await locked.json<{ readonly token: number }>();
  expect(await renewalOf("cart%2Fy", lock.token)).toBe(200);
  const granted = await store.send("POST", "/leases?ttl=60s");
  const { lease } = await granted.json<{ lease: string }>();
  await store.send("PUT", `/keys/orders%2Fx?lease=${lease}`, { body: "1" });
  const { headers } = await store.send("PUT", `/keys/cart%2Fx?lease=${lease}`, { body: "1" });
  expect(await renewalOf("cart%2Fx", headers.get("KV-Revision"))).toBe(412);
});
