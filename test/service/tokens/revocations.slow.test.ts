/** A revoked token stops working within 10 s, whatever happens to the registry. */
import { once } from "node:events";
import { describe, expect, test } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import {
  bearer,
  createToken,
  guardedWorld,
  rootToken,
  withAccessControl,
} from "../../world/access-control.ts";
import { controlEdgeClocks } from "../../world/cache-faults.ts";
import { socketOf } from "../../world/socket.ts";
import { currentRequest } from "../../world/worker-request.ts";
import type { World } from "../../world/world.ts";

/** The time within which the manual promises that a revocation takes effect. */
const promisedMs = 10_000;

const sleeping = { vars: { SLEEP_AFTER_MS: "1000" } };
const all = { can: ["read", "write", "watch"] };

/** Returns an id that a token of the store could have. */
const otherId = (n: number): string => `ffffffff-ffff-4fff-8fff-${String(n).padStart(12, "0")}`;

const revoke = (world: World, id: string) =>
  world.succeed("enam", "DELETE", `/v1/tokens/${id}`, bearer(rootToken));

const put = async (world: World, token: string, isolate = 0): Promise<number> =>
  (await world.ask("weur", "PUT", "/keys/b", { body: "x", isolate, ...bearer(token) })).status;

async function listRevoked(world: World, from: Region = "enam"): Promise<string[]> {
  const { text } = await world.succeed(from, "GET", "/v1/tokens", bearer(rootToken));
  return (JSON.parse(text) as { revoked: { id: string }[] }).revoked.map(({ id }) => id);
}

/** Revokes so many tokens that the registry is awake: its followers apply a commit only after the next message. */
async function revokeAwake(world: World, id: string): Promise<void> {
  for (let i = 0; i < 12; i++) await revoke(world, otherId(i));
  await revoke(world, id);
}

function cutRegistry(world: World, one: string, other: string): void {
  const [a, b] = [one, other].map((id) => `${systemNamespace}/${id}`);
  world.links.set(`${a} ${b}`, "request").set(`${b} ${a}`, "request");
}

/** Returns the time at which the store closes the watch. */
async function watchUntilClosed(world: World, from: Region, token: string): Promise<number> {
  const headers = { ...bearer(token).headers, Upgrade: "websocket" };
  const socket = socketOf(await world.fetch(from, "GET", "/watch", { headers }))!;
  socket.accept();
  await once(socket, "close");
  return world.agenda.nowMs;
}

describe("A revoked token", () => {
  test("is refused while the followers of the registry have not applied the revocation", () =>
    withAccessControl(async (world) => {
      const { token, id } = await createToken(world, all);
      expect(await put(world, token)).toBe(201);
      await revokeAwake(world, id);
      world.replica("1", systemNamespace).strike("dead");
      cutRegistry(world, "2", "3");
      for (const ms of [10_000, 60_000]) {
        await world.pause(ms);
        expect([await put(world, token), await put(world, token, ms)]).toEqual([503, 503]);
        // A write also gets 503 if a check that succeeds has used up its time.
        const { text } = await world.ask("weur", "GET", "/keys/a", {
          isolate: ms + 1,
          ...bearer(token),
        });
        expect(text).toContain("the list of revoked tokens cannot be read");
      }
      world.mend();
      await world.pause(10_000);
      expect(await put(world, token)).toBe(401);
    }, sleeping));

  test("is refused where the nearest replica of the registry has missed the revocation", () =>
    withAccessControl(async (world) => {
      const { token, id } = await createToken(world, all);
      await revoke(world, otherId(0));
      expect(await put(world, token)).toBe(201);
      for (const other of ["1", "2"]) cutRegistry(world, "3", other);
      await revoke(world, id);
      await world.pause(10_000);
      expect([await put(world, token), await put(world, token, 1)]).toEqual([401, 401]);
      expect(await listRevoked(world, "weur")).toContain(id);
    }, sleeping));

  test.each([
    ["GET", "/keys/secret", undefined],
    ["HEAD", "/keys/secret", undefined],
    ["GET", "/keys?values=true", undefined],
    ["POST", "/get", '{"keys":["secret"]}'],
    ["POST", "/txn", '{"then":[{"op":"get","key":"secret"}]}'],
    ["PUT", "/keys/secret", "hidden"],
  ])("learns nothing from %s %s, which runs beside its check", (method, path, body) =>
    withAccessControl(async (world) => {
      const { token, id } = await createToken(world, all);
      const ask = async (isolate: number) => {
        const more = { Origin: "https://shop.example", "KV-Request-Id": "request-1" };
        const sent = {
          headers: { ...bearer(token).headers, ...more },
          isolate,
          ...(body && { body }),
        };
        const { status, headers, text } = await world.ask("weur", method, path, sent);
        return { status, text, headers: [...headers.keys()] };
      };
      await world.succeed("enam", "PUT", "/keys/secret", { body: "hidden", ...bearer(rootToken) });
      expect((await ask(0)).status).toBe(200);
      await revoke(world, id);
      await world.pause(10_000);
      // The second request is refused from memory.
      const [beside, atOnce] = [await ask(1), await ask(1)];
      expect(beside).toEqual(atOnce);
      expect(beside.status).toBe(401);
      expect(beside.headers).toContain("access-control-allow-origin");
      for (const replica of world.replicas(systemNamespace)) replica.strike("dead");
      const unchecked = await ask(2);
      expect(unchecked.status).toBe(503);
      expect(JSON.stringify(unchecked)).not.toMatch(/hidden|etag|kv-revision|kv-sequence/);
    }, sleeping),
  );

  test("loses its open watch although the clock was set back during a check", () =>
    withAccessControl(async (world) => {
      const stepMs = 60_000;
      const clocks = controlEdgeClocks();
      const { token, id } = await createToken(world, all);
      await revoke(world, otherId(0));
      const closing = watchUntilClosed(world, "weur", token);
      await world.pause(2000);
      const checking = Promise.withResolvers<void>();
      world.observeCalls(({ from, to }) => {
        if (!from.includes("/") && to.startsWith(systemNamespace)) checking.resolve();
      });
      await checking.promise;
      clocks.lagMs += stepMs;
      await world.pause(1000);
      // The isolate that revokes the token has the right time.
      const { now } = Date;
      Date.now = () => now() + (currentRequest() === null ? 0 : stepMs);
      await world.begin("enam", "DELETE", `/v1/tokens/${id}`, bearer(rootToken)).response;
      const revokedMs = world.agenda.nowMs;
      expect((await closing) - revokedMs).toBeLessThanOrEqual(promisedMs);
    }, sleeping));

  // The phase is the time between a check of the stream and the end of what its isolate knows.
  test.each([0, 400, 800, 1200, 1450])(
    "loses its open watch within 10 s while the registry hangs, at a phase of %i ms",
    (phaseMs) =>
      withAccessControl(async (world) => {
        const { token, id } = await createToken(world, all);
        await put(world, token);
        await world.pause(20_000);
        await put(world, token);
        const closing = world.pause(phaseMs).then(() => watchUntilClosed(world, "weur", token));
        await revoke(world, id);
        const revokedMs = world.agenda.nowMs;
        for (const replica of world.replicas(systemNamespace)) replica.strike("silent");
        const endMs = await closing;
        expect(endMs - revokedMs).toBeGreaterThan(promisedMs / 2);
        expect(endMs - revokedMs).toBeLessThanOrEqual(promisedMs);
      }, sleeping),
  );
});

describe("A valid token", () => {
  test.each([200, 700])(
    "works as the first request of a store, with cold starts of %i ms",
    (ms) => {
      const world = guardedWorld({ ...sleeping, coldStartMs: ms });
      return world.run(async () => {
        const { token } = await createToken(world, all);
        expect(await put(world, token)).toBe(201);
        expect(world.errors).toEqual([]);
      });
    },
  );

  test.each([
    ["dead", "sleeping"],
    ["dead", "awake"],
    ["silent", "sleeping"],
    ["silent", "awake"],
  ] as const)("keeps working while the leader is %s in the %s registry", (fate, state) =>
    withAccessControl(async (world) => {
      const { token } = await createToken(world, all);
      await put(world, token);
      await revokeAwake(world, otherId(0));
      if (state === "sleeping") await world.pause(30_000);
      world.replica("1", systemNamespace).strike(fate);
      for (let i = 0; i < 20; i++) {
        expect(await put(world, token)).toBe(200);
        await world.pause(1000);
      }
      expect(await put(world, token, 1)).toBe(200);
    }, sleeping),
  );

  test("does not wake the registry, also with cold starts of 700 ms", () =>
    withAccessControl(
      async (world) => {
        const { token } = await createToken(world, all);
        await revoke(world, otherId(0));
        await world.pause(60_000);
        const counts = await world.count(() => put(world, token), systemNamespace);
        expect(counts).toMatchObject({ rows: 0, alarmsSet: 0 });
      },
      { ...sleeping, coldStartMs: 700 },
    ));

  test("can open a watch just before the isolate must read the registry again", () =>
    withAccessControl(
      async (world) => {
        const { token } = await createToken(world, all);
        await world.pause(20_000);
        const readMs = world.agenda.nowMs;
        await world.succeed("enam", "GET", "/keys/a", bearer(token));
        await revoke(world, otherId(0));
        await world.pause(readMs + 7950 - world.agenda.nowMs);
        const closing = watchUntilClosed(world, "enam", token);
        expect(await Promise.race([closing, world.pause(20_000)])).toBeUndefined();
      },
      { ...sleeping, weather: { roundTripMs: (from, to) => (from === to ? 60 : 300), jitter: 0 } },
    ));

  test("keeps its watch open, and the registry asleep", () =>
    withAccessControl(async (world) => {
      const { token } = await createToken(world, all);
      await revoke(world, otherId(0));
      await world.pause(30_000);
      let isOpen = true;
      void watchUntilClosed(world, "apac-ne", token).then(() => (isOpen = false));
      const counts = await world.count(() => world.pause(120_000), systemNamespace);
      expect({ isOpen, rows: counts.rows }).toEqual({ isOpen: true, rows: 0 });
    }, sleeping));
});

describe("Concurrent requests of an isolate", () => {
  /** Returns the statuses of 50 gets, and the number of requests that the registry got for them. */
  async function getAtOnce(world: World, token: string) {
    let checks = 0;
    world.observeCalls(({ from, to, request }) => {
      if (!from.includes("/") && to.startsWith(systemNamespace))
        checks += (request as { requests?: unknown[] } | null)?.requests?.length ?? 0;
    });
    const get = () => world.ask("weur", "GET", "/keys/a", bearer(token));
    const responses = await Promise.all(Array.from({ length: 50 }, get));
    return { statuses: new Set(responses.map(({ status }) => status)), checks };
  }

  test("share one check", () =>
    withAccessControl(async (world) => {
      const { token } = await createToken(world, all);
      await put(world, token);
      await world.pause(30_000);
      const { statuses, checks } = await getAtOnce(world, token);
      expect(statuses).toEqual(new Set([200]));
      // A linearizable read asks each of the three replicas.
      expect(checks).toBeLessThanOrEqual(3);
    }, sleeping));

  test("go on if the request with the check is cancelled", () =>
    withAccessControl(async (world) => {
      const { token } = await createToken(world, all);
      await put(world, token);
      await world.pause(30_000);
      const first = world.begin("weur", "PUT", "/keys/b", { body: "x", ...bearer(token) });
      await world.pause(5);
      first.cancel();
      const startMs = world.agenda.nowMs;
      const { statuses, checks } = await getAtOnce(world, token);
      expect(statuses).toEqual(new Set([200]));
      expect(checks).toBeLessThanOrEqual(6);
      expect(world.agenda.nowMs - startMs).toBeLessThan(2000);
    }, sleeping));
});

describe("A revocation", () => {
  const hourMs = 3_600_000;
  const inHours = (hours: number): string =>
    `?tokenExpires=${Math.round(Date.now() / 1000) + hours * 3600}`;

  test("is forgotten an hour after its token has expired, if that time is known", () =>
    withAccessControl(async (world) => {
      const { id } = await createToken(world, { ttl: "1h" });
      await revoke(world, id);
      const [known, unknown] = [otherId(1), otherId(2)];
      await revoke(world, `${known}${inHours(1)}`);
      await revoke(world, unknown);
      await world.pause(1.9 * hourMs);
      expect(await listRevoked(world)).toEqual([id, known, unknown].toSorted());
      await world.pause(0.2 * hourMs);
      expect(await listRevoked(world)).toEqual([unknown]);
    }, sleeping));

  test("is extended by a second one, but never shortened", () =>
    withAccessControl(async (world) => {
      const [a, b, c] = [otherId(1), otherId(2), otherId(3)];
      for (const path of [
        `${a}${inHours(1)}`,
        `${a}${inHours(5)}`,
        `${b}${inHours(5)}`,
        `${b}${inHours(1)}`,
        c,
        `${c}${inHours(1)}`,
      ])
        await revoke(world, path);
      await world.pause(4 * hourMs);
      expect(await listRevoked(world)).toEqual([a, b, c]);
    }, sleeping));
});
