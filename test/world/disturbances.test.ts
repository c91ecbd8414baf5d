/** The faults of links and the noise, on objects that only count their calls. */
import { expect, test } from "vitest";
import type { Region } from "../../src/base/regions.ts";
import { replicaOrigin } from "../../src/protocol/replica-call.ts";
import type { LinkDegradationOptions } from "./degradation.ts";
import { World, type OtherWorker, type WorldOptions } from "./world.ts";

/** Calls the object of the first region in a path, which passes the rest of the path on. */
function forward(REPLICA: DurableObjectNamespace, path: string): Promise<Response> {
  const [region, ...rest] = path.split("/");
  const locationHint = region as DurableObjectLocationHint;
  const stub = REPLICA.get(REPLICA.idFromName(region!), { locationHint });
  return stub.fetch(`${replicaOrigin}/${rest.join("/")}`);
}

class Forwarder {
  readonly #state: DurableObjectState;
  readonly #env: { REPLICA: DurableObjectNamespace };

  constructor(state: DurableObjectState, env: { REPLICA: DurableObjectNamespace }) {
    this.#state = state;
    this.#env = env;
  }

  async fetch({ url }: Request): Promise<Response> {
    const path = new URL(url).pathname.slice(1);
    if (path === "write") this.#state.storage.sql.exec("CREATE TABLE IF NOT EXISTS t (a)");
    else if (path !== "") await forward(this.#env.REPLICA, path);
    return new Response();
  }
}

const worker: OtherWorker = {
  objectClass: Forwarder as unknown as OtherWorker["objectClass"],
  fetch: ({ url }, { REPLICA }) => forward(REPLICA, url.split("/v1/")[1]!),
};

/** Sends a call along regions, such as "weur/enam" from the edge in weur to the object in enam. Resolves with its latency. */
type Call = (route: string) => Promise<number | "hangs" | "error" | "overloaded">;

function withoutDistances<T>(
  work: (world: World, call: Call) => Promise<T>,
  more: Partial<WorldOptions> = {},
): Promise<T> {
  const weather = { roundTripMs: () => 0 };
  const world = new World({
    regions: ["enam"],
    weather,
    coldStartMs: 0,
    worker,
    ...more,
  });
  const call: Call = (route) => {
    const [from, ...rest] = route.split("/");
    const ended = world.ask(from as Region, "GET", `/v1/${rest.join("/")}`).then(
      ({ ms }) => ms,
      (error: unknown) => ("overloaded" in (error as Error) ? "overloaded" : "error"),
    );
    return Promise.race([ended, world.pause(5000).then(() => "hangs" as const)]);
  };
  return world.run(() => work(world, call));
}

async function repeat<T>(count: number, work: () => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  while (results.length < count) results.push(await work());
  return results;
}

const slowLink = { from: "weur", to: "enam", kind: "latency", degree: 100 } as const;

/** An edge and an object on the link, both in the opposite direction, and an edge elsewhere. */
const routes = ["weur/enam", "weur/weur/enam", "enam/weur", "enam/enam/weur", "wnam/enam"];

test.each<[Partial<LinkDegradationOptions>, number[]]>([
  [{}, [100, 100, 0, 0, 0]],
  [{ isTwoWay: true }, [100, 100, 100, 100, 0]],
  [{ callers: "edges" }, [100, 0, 0, 0, 0]],
  [{ callers: "objects", isTwoWay: true }, [0, 100, 0, 100, 0]],
  [{ from: "*", callers: "edges" }, [100, 0, 0, 100, 100]],
  [{ to: "*", callers: "objects" }, [0, 100, 0, 0, 0]],
])("A slow link with %j delays only its own calls", (options, delaysMs) =>
  withoutDistances(async (world, call) => {
    world.degrade({ ...slowLink, ...options });
    expect(await Promise.all(routes.map(call))).toEqual(delaysMs);
  }),
);

test.each([
  ["loss", "hangs", 0],
  ["lost-responses", "hangs", 1],
  ["errors", "error", 0],
  ["overloaded", "overloaded", 0],
] as const)("On a link with %s, a call ends with %s, and %i arrive", (kind, result, requests) =>
  withoutDistances(async (world, call) => {
    const fault = world.degrade({ ...slowLink, kind, degree: 1 });
    expect(await call("weur/enam")).toBe(result);
    expect([world.objects.get("enam")!.counts.requests, fault.hits]).toEqual([requests, 1]);
  }),
);

test("The faults of links and of a region add up, and end one by one", () =>
  withoutDistances(async (world, call) => {
    const first = world.degrade(slowLink);
    world.degrade({ ...slowLink, degree: 20 });
    world.degrade({ region: "enam", kind: "latency", degree: 3 });
    expect(await call("weur/enam")).toBe(123);
    world.recover(first);
    expect(await call("weur/enam")).toBe(23);
    world.recover("enam");
    expect(await call("weur/enam")).toBe(20);
    world.beginNoise({ errors: 1 });
    world.heal();
    expect(await call("weur/enam")).toBe(0);
  }));

test("Noise delays its share of the calls by 0.5 to 3 s", () =>
  withoutDistances(async (world, call) => {
    world.beginNoise({ slowCalls: 0.3 });
    const slow = (await repeat(100, () => call("weur/enam"))).map(Number).filter((ms) => ms !== 0);
    expect(slow.length / 100).toBeCloseTo(0.3, 0.7);
    expect(slow.filter((ms) => !(ms >= 500 && ms <= 3000))).toEqual([]);
  }));

test("Half the errors of noise come after the object has handled the call", () =>
  withoutDistances(async (world, call) => {
    world.beginNoise({ errors: 1 });
    expect(new Set(await repeat(100, () => call("weur/enam")))).toEqual(new Set(["error"]));
    expect(world.objects.get("enam")!.counts.requests / 100).toBeCloseTo(0.5, 0.7);
  }));

test("After each reset, a cold start draws its duration from the range", () =>
  withoutDistances(
    async (world, call) => {
      world.beginNoise({ resets: 1 });
      const timesMs = (await repeat(20, () => call("weur/enam"))).map(Number);
      expect(timesMs.filter((ms) => !(ms >= 200 && ms <= 1000))).toEqual([]);
      expect(new Set(timesMs).size).toBeGreaterThan(15);
    },
    { coldStartMs: [200, 1000] },
  ));

test.each([
  ["callBursts", "weur/enam"],
  ["flushBursts", "weur/enam/write"],
])("The %s of an object last seconds, and do not depend on other calls", async (kind, route) => {
  const sample = (isBusy: boolean): Promise<string> =>
    withoutDistances(async (world, call) => {
      const noise = world.beginNoise({ [kind]: 0.3 });
      const seconds = await repeat(100, async () => {
        const { hits } = noise;
        void call(route);
        await world.pause(1);
        const isSlow = noise.hits > hits;
        if (isBusy) void call(route.replace("enam", "wnam"));
        await world.pause(999);
        return isSlow ? "x" : ".";
      });
      return seconds.join("");
    });
  const seconds = await sample(false);
  expect(seconds).toMatch(/\.\.xx+\.\./);
  expect(seconds).not.toMatch(/\.x\./);
  expect(await sample(true)).toBe(seconds);
});
