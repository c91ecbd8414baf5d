/** A new isolate checks a token beside the search for the leader, and changes nothing before that check has succeeded. */
import { expect, test } from "vitest";
import { roundTripMs } from "../../../src/base/regions.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import type { World } from "../../world/world.ts";

const sleeping = { vars: { SLEEP_AFTER_MS: "1000", AUTO_CREATE: "on" } };
const all = { can: ["read", "write"], namespaces: ["*"] };
const root = bearer(rootToken);

/** Delays the calls of edges to the registry, so that a write would be ready long before the check ends. */
function slowRegistry(world: World, ms: number): void {
  for (const replica of world.replicas(systemNamespace)) replica.strike("silent");
  world.agenda.after(ms, () => world.heal());
}

test("A distant put with an access token waits for the check and the write, and for no search", () =>
  withAccessControl(async (world) => {
    const { token } = await createToken(world, all);
    await world.succeed("enam", "PUT", "/keys/a", { body: "0", ...root });
    const timeOf = async (credential: string, isolate: number): Promise<number> => {
      await world.pause(70_000);
      const startMs = world.agenda.nowMs;
      await world.succeed("apac", "PUT", "/keys/a", { body: "1", isolate, ...bearer(credential) });
      return world.agenda.nowMs - startMs;
    };
    // The root token needs no check. A further trip would add a quarter.
    const twoTripsMs = (await timeOf(rootToken, 2)) + roundTripMs("apac", "enam");
    expect((await timeOf(token, 1)) / twoTripsMs).toBeLessThan(1.15);
  }, sleeping));

test.each<[string, string, string | undefined, object?]>([
  ["PUT", "/keys/a", "1"],
  ["PUT", "/keys/a", "x".repeat(1_500_000)],
  // The parts of a put that needs data go through a client of their own.
  ["PUT", "/keys/a", "x".repeat(1_500_000), { "If-Match": "*" }],
  ["PUT", "/keys/b?lease=1", "x".repeat(1_500_000)],
  ["DELETE", "/keys/a", undefined],
  ["POST", "/txn", '{"then":[{"op":"increment","key":"a"}]}'],
  ["POST", "/append?prefix=log/", "1"],
  ["POST", "/locks/job?ttl=1m", undefined],
  ["PUT", "/v1/ns/fresh/keys/a", "1"],
  ["POST", "/v1/ns/fresh/txn", '{"then":[{"op":"increment","key":"a"}]}'],
  // A write with an id and no floor makes no guess, which would wait for the check itself.
  ["PUT", "/v1/ns/fresh/keys/a", "1", { "KV-Request-Id": "mine" }],
])("A revoked token changes nothing with %s %s (%#)", (method, path, body, more) =>
  withAccessControl(async (world) => {
    const { token, id } = await createToken(world, all);
    await world.succeed("enam", "PUT", "/keys/a", { body: "0", ...root });
    await world.succeed("enam", "DELETE", `/v1/tokens/${id}`, root);
    const state = async (): Promise<unknown[]> => [
      (await world.succeed("enam", "GET", "/keys?values=true", root)).text,
      (await world.ask("enam", "GET", "/v1/ns/fresh", root)).status,
    ];
    const before = await state();
    const writes: string[] = [];
    world.observeCalls(({ path: called, request }) => {
      const { requests = [] } = (called === "/client" ? request : {}) as { requests?: object[] };
      if (called === "/reserve" || requests.some((each) => "requestId" in each))
        writes.push(called);
    });
    slowRegistry(world, 1500);
    const init = {
      isolate: 1,
      headers: { ...bearer(token).headers, ...more },
      ...(body && { body }),
    };
    expect((await world.ask("weur", method, path, init)).status).toBe(401);
    await world.pause(5000);
    world.observeCalls(null);
    expect([writes, await state()]).toEqual([[], before]);
  }, sleeping),
);

test.each([
  ["PUT", "/keys/a?timeout=1s", "1"],
  ["PUT", "/v1/ns/fresh/keys/a?timeout=2s", "1"],
  ["POST", "/locks/job?ttl=1m&timeout=1s", ""],
  [
    "POST",
    "/txn?timeout=1s&consistency=bounded&max_staleness=1s",
    '{"then":[{"op":"get","key":"a"}]}',
  ],
])("The wait for the first check takes no time from %s %s", (method, path, body) =>
  withAccessControl(async (world) => {
    const { token } = await createToken(world, all);
    slowRegistry(world, 1500);
    const init = { body, isolate: 1, ...bearer(token) };
    expect((await world.succeed("apac", method, path, init)).ms).toBeGreaterThan(2000);
  }, sleeping),
);

test("A write whose time has passed during a later check is not sent", () =>
  withAccessControl(async (world) => {
    const { token } = await createToken(world, all);
    const body = new ReadableStream({
      async start(controller) {
        await world.pause(10_000);
        slowRegistry(world, 1500);
        controller.enqueue(new TextEncoder().encode("2"));
        controller.close();
      },
    });
    const init = { body, duplex: "half", isolate: 1, ...bearer(token) };
    const { text } = await world.ask("weur", "PUT", "/keys/a?timeout=1s", init);
    expect(JSON.parse(text)).toMatchObject({ code: "unavailable", outcome: "not_applied" });
    await world.pause(5000);
    expect((await world.succeed("enam", "GET", "/keys/a", root)).text).toBe("1");
  }, sleeping));

test("The refusal of a large put follows its whole body, so that any client reads it", () =>
  withAccessControl(async (world) => {
    const { token, id } = await createToken(world, all);
    await world.succeed("enam", "DELETE", `/v1/tokens/${id}`, root);
    let unsent = 10;
    const body = new ReadableStream({
      pull(controller) {
        controller.enqueue(new Uint8Array(1_000_000));
        if (--unsent === 0) controller.close();
      },
    });
    const headers = { ...bearer(token).headers, "Content-Length": "10000000" };
    const init = { body, duplex: "half", isolate: 1, headers };
    const { status } = await world.ask("weur", "PUT", "/keys/a", init);
    expect([status, unsent]).toEqual([401, 0]);
  }));
