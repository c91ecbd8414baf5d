/** `Server-Timing` says where the time of a request went. */
import { expect, test } from "vitest";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import type { World } from "../../world/world.ts";

const root = bearer(rootToken);

/** Returns the entries of the header by name. */
async function timingOf(world: World, method: string, init: object) {
  const body = method === "PUT" ? { body: "2" } : {};
  const { headers } = await world.ask("apac", method, "/keys/a", { ...body, ...init });
  const entries = headers.get("Server-Timing")!.matchAll(/(\w+);\w+=(\d+)/g);
  return Object.fromEntries([...entries].map(([, name, n]) => [name!, Number(n)]));
}

test("A first put that must ask for the leader names its search, and the second only its commit", () =>
  withAccessControl(async (world) => {
    const headers = { ...root.headers, "KV-Request-Id": "without-time-floor" };
    const parts = await timingOf(world, "PUT", { headers });
    expect(Object.keys(parts)).toEqual(["edge", "search", "commit", "attempts"]);
    expect(parts["search"]! + parts["commit"]!).toBe(parts["edge"]);
    const second = await timingOf(world, "PUT", root);
    expect(second).toEqual({ edge: second["edge"], commit: second["edge"], attempts: 1 });
  }));

test("A put during a failover names its attempts", () =>
  withAccessControl(async (world) => {
    await timingOf(world, "PUT", root);
    world.strike("1", "dead");
    const parts = await timingOf(world, "PUT", root);
    expect(parts["attempts"]).toBeGreaterThan(1);
    expect(parts["search"]! + parts["commit"]!).toBe(parts["edge"]);
  }));

test("The release of a lock names its commit", () =>
  withAccessControl(async (world) => {
    const { text } = await world.succeed("apac", "POST", "/locks/job?ttl=1m", root);
    const { token } = JSON.parse(text) as { token: number };
    const { headers } = await world.succeed("apac", "DELETE", `/locks/job?token=${token}`, root);
    expect(headers.get("Server-Timing")).toMatch(/, commit;dur=\d+, attempts;desc=1$/);
  }));

test("A get that has waited for the check of its token includes that time", () =>
  withAccessControl(async (world) => {
    const { token } = await createToken(world);
    for (const replica of world.replicas(systemNamespace)) replica.strike("silent");
    world.agenda.after(1000, () => world.heal());
    const parts = await timingOf(world, "GET", bearer(token));
    expect(parts["token"]).toBeGreaterThan(1000);
    expect(parts).toEqual({ edge: parts["token"], token: parts["token"], attempts: 1 });
  }));

test("A revoked token gets only the total", () =>
  withAccessControl(async (world) => {
    const { token, id } = await createToken(world);
    await world.succeed("enam", "DELETE", `/v1/tokens/${id}`, root);
    await world.pause(10_000);
    expect(Object.keys(await timingOf(world, "GET", bearer(token)))).toEqual(["edge"]);
  }));
