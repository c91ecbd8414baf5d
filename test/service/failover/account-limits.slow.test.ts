/** Quotas and spending limits of the Cloudflare account, and other errors of calls. */
import { afterEach, describe, expect, test, vi } from "vitest";
import type { PeerRequest } from "../../../src/protocol/peer.ts";
import { Replica, type ReplicaEnv } from "../../../src/replica/replica.ts";
import { handleGatewayRequest } from "../../../src/replica/gateway.ts";
import { bearer, createToken, withAccessControl } from "../../world/access-control.ts";
import { coldStartMs, firstBackoffMs, flushMs, oceanMs, tripMs } from "../../world/durations.ts";
import { inWorld } from "../../world/in-world.ts";
import type { SimulatedObject } from "../../world/object.ts";
import { World, type TimedResponse } from "../../world/world.ts";

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

const spendingCap = "Exceeded the account's spending cap for Durable Objects";
const rowQuota = "Exceeded allowed rows written in Durable Objects free tier";

/** A request ends at once if it has asked the three replicas, with at most one pause. */
const atOnceMs = 3 * oceanMs + firstBackoffMs;

/** Lets all calls to objects fail. */
const refuseCalls = (message = spendingCap) =>
  vi.spyOn(Replica.prototype, "fetch").mockRejectedValue(new Error(`${message}.`));

/** Lets the SQL statements of an object fail if they write. */
function refuseWrites({ disk }: SimulatedObject) {
  const exec = disk.exec.bind(disk);
  return vi.spyOn(disk, "exec").mockImplementation((query, ...values) => {
    if (/^\s*SELECT/.test(query)) return exec(query, ...values);
    throw new Error(`${rowQuota}.`);
  });
}

const put = (world: World, body = "2"): Promise<TimedResponse> =>
  world.ask("enam", "PUT", "/keys/a", { body });

const problemOf = ({ text }: TimedResponse): { outcome: string; detail: string } =>
  JSON.parse(text);

const quoting = (message: string, outcome: string): object => ({
  outcome,
  detail: expect.stringContaining(message),
});

describe.each(["knows the leader", "is new"])("At a limit, an isolate that %s", (isolate) => {
  test("ends each request at once, quotes the cause, and works again afterwards", async () => {
    const requests = [
      ["GET", "/keys/a"],
      ["GET", "/keys/a?consistency=any"],
      ["GET", "/keys/a?consistency=bounded&max_staleness=100ms"],
      ["GET", "/keys"],
      ["GET", "/export"],
      ["GET", "/watch?wait=1s"],
      ["GET", "/v1/ns"],
      ["GET", "/readyz?ns=shop"],
      ["PUT", "/keys/a", "2"],
      ["PUT", "/v1/ns/other"],
      ["PUT", "/v1/ns/third/keys/a", "1"],
      ["POST", "/cluster/leader", '{"replica":"2"}'],
      ["POST", "/compact"],
    ] as const;
    await inWorld({}, async (world) => {
      for (const [method, path, body = null] of requests) {
        await put(world);
        await world.pause(200);
        if (isolate === "is new") world.forget();
        const calls = refuseCalls();
        let count = 0;
        world.observeCalls(({ from }) => (count += Number(from === "enam")));
        const { status, ms, text } = await world.ask("enam", method, path, { body });
        const name = `${method} ${path}`;
        expect(status, name).toBeGreaterThanOrEqual(500);
        expect(text, name).toContain(spendingCap);
        expect(ms, name).toBeLessThan(atOnceMs);
        // Calls that the request has not waited for.
        await world.pause(300);
        expect(count, name).toBeLessThanOrEqual(9);
        calls.mockRestore();
        // The leader may have stepped down, and an election can outlast one request.
        const first = await put(world);
        const after = first.text.includes('"no_leader"') ? await put(world) : first;
        expect(after.status, `after ${name}`).toBe(200);
      }
    });
  });
});

test("Only a write that was sent has an unknown outcome", async () => {
  await inWorld({}, async (world) => {
    refuseCalls();
    expect(problemOf(await put(world))).toMatchObject(quoting(spendingCap, "unknown"));
    const unsent = await put(world);
    expect(problemOf(unsent)).toMatchObject(quoting(spendingCap, "not_applied"));
    expect(unsent.headers.get("Retry-After")).toBe("60");
  });
});

test("A write that the followers have stored is not reported as not applied", async () => {
  await inWorld({}, async (world) => {
    const writes = refuseWrites(world.replica("1"));
    const response = await put(world, "stored");
    expect(problemOf(response)).toMatchObject(quoting(rowQuota, "unknown"));
    expect(response.ms).toBeLessThan(oceanMs);
    writes.mockRestore();
    world.strike("1", "dead");
    await world.pause(10_000);
    expect((await world.ask("enam", "GET", "/keys/a")).text).toBe("stored");
  });
});

test("Replicas that have restarted too often at a limit of rows still name it", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await world.pause(30_000);
    const limits = world.replicas().map(refuseWrites);
    for (let n = 0; n < 30; n++) {
      const { text, ms } = await put(world);
      expect(text, `put ${n}`).toContain(rowQuota);
      expect(ms, `put ${n}`).toBeLessThanOrEqual(coldStartMs + flushMs);
    }
    for (const limit of limits) limit.mockRestore();
    // The longest pause of a replica.
    await world.pause(3000);
    expect((await put(world)).status).toBe(200);
  }));

test("The check of an access token quotes the limit", () =>
  withAccessControl(async (world) => {
    const { token } = await createToken(world);
    const calls = refuseCalls();
    const response = await world.ask("weur", "GET", "/keys/a", bearer(token));
    expect(problemOf(response)).toMatchObject(quoting(spendingCap, "not_applied"));
    expect(response.ms).toBeLessThan(2 * tripMs("weur", "wnam") + firstBackoffMs);
    calls.mockRestore();
    expect((await world.ask("weur", "GET", "/keys/a", bearer(token))).status).toBe(200);
  }));

test("A later outage is not blamed on a limit that has ended", async () => {
  await inWorld({}, async (world) => {
    const calls = refuseCalls();
    await put(world);
    calls.mockRestore();
    await world.pause(1000);
    for (const id of ["1", "2", "3"]) world.strike(id, "silent");
    const { status, text } = await put(world);
    expect([status, text.includes("Exceeded")]).toEqual([503, false]);
  });
});

const lastErrorsOf = async (world: World): Promise<(string | null)[]> => {
  const { text } = await world.succeed("enam", "GET", "/cluster");
  const { replicas } = JSON.parse(text) as { replicas: { lastError?: Error }[] };
  return replicas.map(({ lastError }) => lastError?.message ?? null);
};

test("The status shows the last error of a replica for a minute", async () => {
  await inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    world.strike("3", "dead");
    expect(await lastErrorsOf(world)).toEqual([null, null, "shop/3 is unreachable"]);
    world.heal();
    await world.pause(60_000);
    expect(await lastErrorsOf(world)).toEqual([null, null, null]);
  });
});

test.each([
  ["enam", 77],
  ["shop/1", 99],
])("A failure of the calls of %s is logged once a minute", (caller, minutes) =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    // All worlds share the log's memory, so this one needs a time of its own.
    await world.pause(minutes * 60_000);
    const warn = vi.spyOn(console, "warn");
    const use = () => Promise.all([put(world), world.succeed("enam", "GET", "/keys/a")]);
    await use();
    expect(warn).not.toHaveBeenCalled();
    world.links.set(`${caller} shop/3`, "error");
    for (let n = 0; n < 9; n++) await Promise.all([use(), world.pause(10_000)]);
    const line = "a call to replica shop/3 has failed: shop/3 is unreachable";
    expect(warn.mock.calls).toEqual([[line], [line]]);
    warn.mockRestore();
  }),
);

describe("With separate Workers", () => {
  const vars = {
    REPLICA_URLS: '{"1":"https://1.example","2":"https://2.example","3":"https://3.example"}',
    REPLICA_SECRET: "s".repeat(40),
  };

  /** Runs a test in which calls pass the gateways, and those to the replicas in `limited` fail. */
  async function withGateways(
    work: (world: World, limited: Set<string>) => Promise<void>,
  ): Promise<void> {
    const world = new World({ regions: ["enam", "wnam", "weur"], vars });
    const limited = new Set<string>();
    const get = (name: string) => ({
      async fetch(url: string, { method, body }: Request): Promise<Response> {
        if (limited.has(name.at(-1)!)) throw new Error(`${spendingCap}.`);
        return world.callObject(name, new URL(url).pathname, {
          method,
          body: body && sent.get(body)!,
        });
      },
    });
    const sent = new WeakMap<object, BodyInit>();
    const env = { ...vars, REPLICA: { idFromName: String, get } } as unknown as ReplicaEnv;
    vi.stubGlobal("fetch", (url: string, init: RequestInit) => {
      const request = new Request(url, { ...init, signal: null });
      if (request.body !== null) sent.set(request.body, init.body!);
      return handleGatewayRequest(request, env);
    });
    await world.run(async () => {
      await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
      await world.pause(1000);
      await work(world, limited);
    });
  }

  test.each(["1", "3"])("the limit of replica %s does not stop the others", (id) =>
    withGateways(async (world, limited) => {
      limited.add(id);
      world.strike(id, "dead");
      const candidates = new Set<string>();
      world.observeCalls(({ request }) => {
        for (const { type, from, term } of (request as PeerRequest | null)?.messages ?? [])
          if (type === "requestVoteRequest" && term === 2) candidates.add(from);
      });
      // A gateway's error shows no crash, so the followers wait for their timers. After a split vote, one request is too short.
      const first = await put(world);
      const isVoteSplit = candidates.size === 2;
      expect((isVoteSplit ? await put(world) : first).status).toBe(200);
      expect((await world.ask("weur", "GET", "/keys/a")).text).toBe("2");
      expect((await lastErrorsOf(world))[Number(id) - 1]).toContain(spendingCap);
    }),
  );

  test("the limit of a majority ends a request at once", () =>
    withGateways(async (world, limited) => {
      limited.add("1").add("2");
      const response = await put(world);
      expect(problemOf(response)).toMatchObject(quoting(spendingCap, "unknown"));
      expect(response.ms).toBeLessThan(atOnceMs);
    }));
});

test("A stream does not keep its replica billed after a rare write outside its range", async () => {
  await inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    const busyMsOfPut = async (): Promise<number> => {
      await world.pause(20_000);
      const { busyMs } = await world.count(async () => {
        await put(world);
        await world.pause(5000);
      });
      return busyMs;
    };
    const usualMs = await busyMsOfPut();
    const headers = { Accept: "text/event-stream" };
    const stream = await world.fetch("enam", "GET", "/watch?prefix=other", { headers });
    expect(await busyMsOfPut()).toBeLessThan(usualMs + 200);
    await stream.body!.cancel();
  });
});
