/** The errors for the usual wrong guesses of a new user show the way. */
import { expect, test } from "vitest";
import { GuardedStore } from "./access/guarded-store.ts";

const detailOf = async (sent: Promise<Response>): Promise<string> =>
  (await (await sent).json<{ detail: string }>()).detail;

test.each([
  ["/keys/config/?recurse", true],
  ["/keys/config/", true],
  ["/keys/config%2f", true],
  ["/keys/config", false],
  ["/keys/config?tll=1", false],
])("GET %s points to lists: %s", async (path, isHinted) => {
  const store = new GuardedStore();
  await store.send("PUT", "/keys/config/a", { body: "1" });
  expect((await detailOf(store.send("GET", path))).includes("/keys?prefix=")).toBe(isHinted);
});

test("a token that is limited to other keys is shown its prefixes", async () => {
  const store = new GuardedStore();
  const token = await store.tokenFor(["read"], ["billing/", "shop/"]);
  const response = await store.send("GET", "/keys?prefix=billing", { token });
  expect(await response.json()).toMatchObject({ status: 403, prefixes: ["billing/", "shop/"] });
});

test.each(["PUT", "DELETE"])("%s of a lost lock says so", async (method) => {
  const store = new GuardedStore();
  const acquired = await store.send("POST", "/locks/job?ttl=1h");
  const { token } = await acquired.json<{ token: number }>();
  await store.send("DELETE", `/locks/job?token=${token}`);
  await store.send("POST", "/locks/job?ttl=1h");
  const detail = await detailOf(store.send(method, `/locks/job?token=${token}`));
  expect(detail).toMatch(/^you have lost or released the lock: /);
});
