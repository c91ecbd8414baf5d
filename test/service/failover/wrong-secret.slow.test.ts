/** Separate Workers that do not have the same REPLICA_SECRET. */
import { afterEach, expect, test, vi } from "vitest";
import { handleGatewayRequest } from "../../../src/replica/gateway.ts";
import type { ReplicaEnv } from "../../../src/replica/replica.ts";
import { World } from "../../world/world.ts";

afterEach(() => {
  vi.unstubAllGlobals();
});

const vars = {
  REPLICA_URLS: '{"1":"https://1.example","2":"https://2.example","3":"https://3.example"}',
  REPLICA_SECRET: "s".repeat(40),
};
const otherSecret = "o".repeat(40);
const remedy = "all Workers need the same REPLICA_SECRET";

/** Runs a test in which calls pass the gateways, and the Workers of the replicas in `others` have another secret. */
function withGateways(work: (world: World, others: Set<string>) => Promise<void>): Promise<void> {
  const world = new World({ regions: ["enam", "wnam", "weur"], vars });
  const others = new Set<string>();
  const sent = new WeakMap<object, BodyInit>();
  const get = (name: string) => ({
    fetch: (url: string, { method, body }: Request) =>
      world.callObject(name, new URL(url).pathname, { method, body: body && sent.get(body)! }),
  });
  vi.stubGlobal("fetch", (url: string, init: RequestInit) => {
    const request = new Request(url, { ...init, signal: null });
    if (request.body !== null) sent.set(request.body, init.body!);
    const isOther = others.has(new URL(url).hostname[0]!);
    const REPLICA_SECRET = isOther ? otherSecret : vars.REPLICA_SECRET;
    const env = { ...vars, REPLICA_SECRET, REPLICA: { idFromName: String, get } };
    return handleGatewayRequest(request, env as unknown as ReplicaEnv);
  });
  return world.run(() => work(world, others));
}

const put = (world: World) => world.ask("enam", "PUT", "/keys/a", { body: "1" });

/** Cuts off replica 1, as if its Worker had the wrong secret. */
function refuseMajority(world: World, others: Set<string>): void {
  for (const id of ["2", "3"]) {
    others.add(id);
    world.strike(id, "dead");
  }
}

test("The first write of a new store names the secret", () =>
  withGateways(async (world, others) => {
    others.add("1").add("2").add("3");
    // The refused guess counts as a lost call (O6).
    expect(JSON.parse((await put(world)).text)).toMatchObject({
      status: 500,
      code: "outcome_unknown",
      detail: expect.stringContaining(remedy),
    });
  }));

test("Requests without a majority name the secret, and keep their code", () =>
  withGateways(async (world, others) => {
    await put(world);
    refuseMajority(world, others);
    await world.pause(30_000);
    for (const { text } of [await world.ask("enam", "GET", "/keys/a"), await put(world)]) {
      expect(JSON.parse(text)).toMatchObject({
        code: "no_leader",
        detail: expect.stringContaining(remedy),
      });
      expect(text).not.toMatch(/s{40}|o{40}/);
    }
  }));

test("The status names the secret at the replica that refuses it, while the others serve", () =>
  withGateways(async (world, others) => {
    await put(world);
    others.add("3");
    expect((await put(world)).status).toBe(200);
    const { text } = await world.ask("enam", "GET", "/cluster");
    const { replicas } = JSON.parse(text) as { replicas: { lastError?: { message: string } }[] };
    expect(replicas.map(({ lastError }) => lastError?.message)).toEqual([
      undefined,
      undefined,
      expect.stringContaining(remedy),
    ]);
  }));

test("The readiness check names the secret", () =>
  withGateways(async (world, others) => {
    others.add("1").add("2").add("3");
    const { status, text } = await world.ask("enam", "GET", "/readyz?ns=shop");
    expect([status, text]).toEqual([503, expect.stringContaining(remedy)]);
  }));

test("A later outage is not blamed on a secret that was corrected", () =>
  withGateways(async (world, others) => {
    await put(world);
    refuseMajority(world, others);
    await put(world);
    others.clear();
    await world.pause(30_000);
    const { status, text } = await world.ask("enam", "GET", "/keys/a");
    expect([status, text]).toEqual([503, expect.not.stringContaining("REPLICA_SECRET")]);
  }));
