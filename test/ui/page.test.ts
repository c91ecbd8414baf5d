/** The state of the dashboard: its address, the token, and whether somebody uses it. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { formatRoute, keysOf, parseRoute, type Route } from "../../src/ui/model/route.ts";
import { allows, limitsOf, scopeOf } from "../../src/ui/model/scope.ts";
import { ActivityMonitor } from "../../src/ui/store/activity.ts";

test.each<Route>([
  { page: "namespaces" },
  { page: "tokens" },
  { page: "all-backups" },
  { page: "usage", namespace: "tokens" },
  { page: "backups", namespace: "backups" },
  { page: "replicas", namespace: "eu.orders" },
  { page: "keys", namespace: "shop", prefix: "", key: null },
  { page: "keys", namespace: "shop", prefix: "a b&c=", key: "/ü?#%2F\n+😀/" },
  { page: "keys", namespace: "<img src=x>/?", prefix: "", key: "" },
])("The address of %j leads back to it", (route) => {
  // As a browser shows it.
  const { hash } = new URL(formatRoute(route), "http://kv/ui");
  expect(parseRoute(hash)).toEqual(route);
});

test.each(["#/shop", "#/shop/", "#/shop?prefix="])(
  "The address %j, which users type, leads to the keys",
  (fragment) => {
    expect(parseRoute(fragment)).toEqual(keysOf("shop"));
  },
);

test.each(["", "#", "#/", "#/%ff/keys", "#//keys", "#other"])(
  "The address %j leads to the namespaces",
  (fragment) => {
    expect(parseRoute(fragment)).toEqual({ page: "namespaces" });
  },
);

test("A scoped token tells what it allows, and a root token nothing", () => {
  const claims = { namespaces: ["shop"], prefixes: ["ü/"], can: ["read"], exp: 1_900_000_000 };
  const part = Buffer.from(JSON.stringify(claims)).toString("base64url");
  const scope = scopeOf(`e30.${part}.signature`);
  expect(scope).toEqual({
    namespaces: ["shop"],
    prefixes: ["ü/"],
    can: ["read"],
    expiresMs: 1_900_000_000_000,
  });
  expect(limitsOf(scope)).toEqual(["ü/"]);
  expect(limitsOf({ ...scope!, prefixes: ["a", ""] })).toEqual([]);
  for (const token of ["", "r".repeat(32), "a.b.c", "a.e30.c", "..", "a.bnVsbA.c"]) {
    expect(scopeOf(token)).toBeNull();
  }
});

test("A token for a prefix of namespaces allows only those", () => {
  const scope = { namespaces: ["tenant-*"], prefixes: [""], can: ["read"], expiresMs: 0 };
  const names = ["tenant-1", "tenant", "shop"];
  expect(names.filter((name) => allows(scope, "read", name))).toEqual(["tenant-1"]);
});

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("The page is in use while it is visible and gets input", () => {
  const changes: boolean[] = [];
  const monitor = new ActivityMonitor(1000, (isActive) => changes.push(isActive));
  vi.advanceTimersByTime(900);
  monitor.noteInput();
  vi.advanceTimersByTime(900);
  expect(changes).toEqual([]);
  vi.advanceTimersByTime(100);
  expect(changes).toEqual([false]);
  monitor.noteInput();
  expect(changes).toEqual([false, true]);
  monitor.noteVisibility(false);
  monitor.noteInput();
  expect(changes).toEqual([false, true, false]);
  monitor.noteVisibility(true);
  expect(changes).toEqual([false, true, false, true]);
  monitor.stop();
  vi.advanceTimersByTime(2000);
  expect(changes).toHaveLength(4);
});
