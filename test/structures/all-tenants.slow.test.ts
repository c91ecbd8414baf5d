/** The recipe of docs/guides/queues-for-tenants.md that visits all tenants. */
import { expect, test } from "vitest";
import { z } from "zod";
import { type Binding, QuorumKV } from "../../src/client/index.ts";
import { Namespaces } from "../../src/client/namespaces.ts";
import { collection } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { compile, RecipeUnderTest, sectionsOf } from "../client/recipe-under-test.ts";
import { createToken, rootToken } from "../world/access-control.ts";
import { GeographySimulation } from "../world/world.ts";
import { Store } from "./store.ts";

const section = sectionsOf("queues-for-tenants").get("Visit all tenants")!;
const rollup = await compile(section);
const smallPages = await compile(section.replace("limit: 50", "limit: 2"));
const migration = await compile(
  section
    .replace(/^async function visit\(.*?^}\n/ms, /^```js\n(.*?)^```$/ms.exec(section)![1]!)
    .replace(/const run = .*/, 'const run = "rename-percent";'),
);

const Flag = z.object({ rollout: z.number() });
const OldFlag = z.object({ percent: z.number() });
const flags = collection(
  "flags",
  z.union([Flag, OldFlag.transform(({ percent }) => ({ rollout: percent }))]),
);
const steps = queue("rollup", z.object({ tenant: z.string().optional() }));

const hour = "2027-01-15T09";
const range = (length: number) => Array.from({ length }, (_, i) => i);
const nameOf = (n: number) => `tenant-${String(n).padStart(4, "0")}`;

/** Runs before a request, and again before its response. An event crashes by never returning. */
type Hook = (request: { path: string; body: string }, isSent: boolean) => unknown;

interface Functions {
  worker: { scheduled(controller: { scheduledTime: number }, env: object): Promise<void> };
}

/** A store with access control, in which tokens stand for the props of the guide. */
class Fleet {
  readonly world: GeographySimulation;
  readonly namespaces = new Namespaces(this.#binding(rootToken));
  /** The most that one cron event has used. */
  readonly most = { requests: 0, calls: 0, open: 0, seconds: 0 };
  #functions!: Functions;
  readonly #tokens: string[] = [];

  constructor(world: GeographySimulation) {
    this.world = world;
  }

  static run(program: string, work: (fleet: Fleet) => Promise<void>, vars = {}): Promise<void> {
    const world = new GeographySimulation({
      regions: ["enam", "wnam", "weur"],
      vars: { KV_ROOT_TOKEN: rootToken, SLEEP_AFTER_MS: "1000", ...vars },
    });
    return world.run(async () => {
      performance.now = () => world.agenda.nowMs;
      const fleet = new Fleet(world);
      await fleet.namespaces.create("shared");
      for (const scope of [
        { namespaces: ["shared", "tenant-*"], can: ["read", "write"] },
        { namespaces: ["tenant-*"], can: ["admin"] },
      ])
        fleet.#tokens.push((await createToken(world, { ...scope, ttl: "1d" })).token);
      const recipe = new RecipeUnderTest<Functions>(new Store(world), program);
      fleet.#functions = await recipe.start({}, { flags });
      await work(fleet).finally(() => Reflect.deleteProperty(performance, "now"));
    });
  }

  #binding(token: string, hook?: Hook): Binding {
    const fetch = async (url: string, init: RequestInit = {}): Promise<Response> => {
      const body = typeof init.body === "string" ? init.body : "";
      const request = { path: url.slice(url.indexOf("/v1/")), body };
      const headers = new Headers(init.headers);
      headers.set("Authorization", `Bearer ${token}`);
      await hook?.(request, false);
      const response = await this.world.fetch("enam", init.method!, request.path, {
        ...init,
        headers,
      });
      await hook?.(request, true);
      return response;
    };
    return { fetch };
  }

  kv(namespace: string): QuorumKV {
    return new QuorumKV(this.#binding(rootToken), { namespace });
  }

  /** Each tenant has had as many requests as its number, plus one. */
  async create(numbers: readonly number[]): Promise<void> {
    for (let at = 0; at < numbers.length; at += 20) {
      const put = (n: number) => this.kv(nameOf(n)).put(`requests/${hour}`, `${n + 1}`);
      await Promise.all(numbers.slice(at, at + 20).map(put));
    }
  }

  async cron(hook?: Hook): Promise<void> {
    const [{ most }, startMs] = [this, Date.now()];
    let [requests, calls, open] = [0, 0, 0];
    // Through a binding, the store's calls to its replicas may count too.
    this.world.observeCalls(({ from }) => {
      if (from === "enam") most.calls = Math.max(most.calls, ++calls);
    });
    const count: Hook = async (request, isSent) => {
      if (isSent) open--;
      await hook?.(request, isSent);
      if (isSent) return;
      most.requests = Math.max(most.requests, ++requests);
      most.open = Math.max(most.open, ++open);
    };
    const [KV, KV_ADMIN] = this.#tokens.map((token) => this.#binding(token, count));
    const scheduledTime = Date.parse(`${hour}:30Z`) + 3_600_000;
    await this.#functions.worker.scheduled({ scheduledTime }, { KV, KV_ADMIN });
    most.seconds = Math.max(most.seconds, (Date.now() - startMs) / 1000);
  }

  /** Fires the trigger every minute until no job is left. Returns the number of events. */
  async finish(hook?: Hook): Promise<number> {
    for (let events = 1; ; events++) {
      await Promise.all([this.cron(hook), this.world.pause(60_000)]);
      if ((await steps(this.kv("shared")).peek()).dueInSeconds === null) return events;
    }
  }

  async total(): Promise<number> {
    return Number(await this.kv("shared").get(`total/${hour}`));
  }

  /** Runs an event that crashes when `isOver` returns true. Returns whether it has. */
  async crash(isOver: (...call: Parameters<Hook>) => boolean): Promise<boolean> {
    const crash = Promise.withResolvers<boolean>();
    let hasCrashed = false;
    const event = this.cron((...call) => {
      if (!(hasCrashed ||= isOver(...call))) return undefined;
      crash.resolve(true);
      return new Promise(() => {});
    });
    return Promise.race([crash.promise, event.then(() => false)]);
  }
}

const outage: Hook = ({ path }) =>
  path.includes(nameOf(2)) && Promise.reject(new TypeError("fetch failed"));

/** The store has applied the writes of a visit, and the event does not know that yet. */
const isAtTotal: Parameters<Fleet["crash"]>[0] = ({ body }, isSent) =>
  isSent && body.includes("total/");

const sumUpTo = (count: number) => (count * (count + 1)) / 2;

test("A rollup counts each tenant once, despite a crash, overlapping events and failing tenants", () =>
  Fleet.run(smallPages, async (fleet) => {
    await fleet.create(range(6));
    await fleet.kv(nameOf(5)).put(`requests/${hour}`, "many");
    expect(await fleet.crash(isAtTotal)).toBe(true);
    await Promise.all([fleet.cron(outage), fleet.cron(outage)]);
    await fleet.finish();
    const jobs = steps(fleet.kv("shared"));
    expect([await fleet.total(), (await jobs.stats()).dead]).toEqual([sumUpTo(5), 1]);
    await fleet.create([5]);
    await jobs.retryAll();
    await fleet.finish();
    expect([await fleet.total(), (await jobs.stats()).dead]).toEqual([sumUpTo(6), 0]);
  }));

test(
  "A rollup over 2,000 sleeping tenants stays within the limits of each event",
  { tags: "long", timeout: 3_600_000 },
  () =>
    Fleet.run(rollup, async (fleet) => {
      await fleet.create(range(2000));
      await fleet.world.pause(60_000);
      fleet.world.forget();
      expect(await fleet.crash(isAtTotal)).toBe(true);
      await fleet.cron(outage);
      const events = await fleet.finish();
      expect(await fleet.total()).toBe(sumUpTo(2000));
      console.info({ events: events + 2, ...fleet.most });
      // The next run begins after an hour.
      expect(events).toBeLessThan(30);
      expect(fleet.most.open).toBeLessThanOrEqual(6);
      expect(fleet.most.requests + fleet.most.calls).toBeLessThan(10_000);
      expect(fleet.most.seconds).toBeLessThan(60);
    }),
);

test("A rollup survives a crash at any point", { tags: "long" }, () =>
  Fleet.run(smallPages, async (fleet) => {
    await fleet.create(range(3));
    for (let nth = 0, hasCrashed = true; hasCrashed; nth++) {
      let points = 0;
      hasCrashed = await fleet.crash((_, isSent) => isSent && points++ === nth);
      await fleet.finish();
      expect(await fleet.total()).toBe(sumUpTo(3));
      await fleet.kv("shared").deletePrefix("");
    }
  }),
);

test("A migration rewrites all pages of a tenant, and reports an invalid record", () =>
  Fleet.run(migration, async (fleet) => {
    await fleet.create(range(2));
    const [large, broken] = [fleet.kv(nameOf(0)), fleet.kv(nameOf(1))];
    const old = collection("flags", OldFlag);
    await Promise.all(range(120).map((n) => old(large).put(`${n}`, { percent: n })));
    await broken.put("flags/bad", { percent: "all" });
    await fleet.finish();
    const stored = await large.list({ prefix: "flags/", values: true });
    expect(stored.keys.filter(({ value }) => value.includes("rollout"))).toHaveLength(120);
    const letters = await fleet.kv("shared").list({ prefix: "rollup:dead/", values: true });
    expect(letters.keys).toMatchObject([{ value: expect.stringContaining("bad in tenant-0001") }]);
  }));

test("A tenant that is deleted at any point of a migration stays deleted", () =>
  Fleet.run(migration, async (fleet) => {
    for (let nth = 0, isReached = true; isReached; nth++) {
      await fleet.kv(nameOf(0)).put("flags/a", { percent: 1 });
      let points = 0;
      await fleet.finish(
        ({ path }, isSent) =>
          !isSent &&
          path.includes(nameOf(0)) &&
          points++ === nth &&
          fleet.namespaces.delete(nameOf(0)),
      );
      isReached = points > nth;
      expect((await fleet.namespaces.get(nameOf(0))) === null).toBe(isReached);
      expect((await steps(fleet.kv("shared")).stats()).dead).toBe(0);
      await fleet.kv("shared").deletePrefix("");
    }
  }));

test.each([
  ["rollup", rollup],
  ["migration", migration],
])(
  "A %s skips a tenant that was deleted since the list, even if writes create namespaces",
  (_, program) =>
    Fleet.run(
      program,
      async (fleet) => {
        await fleet.create(range(2));
        await fleet.finish(async ({ path }, isSent) => {
          if (!isSent || !path.startsWith("/v1/ns?")) return;
          await fleet.namespaces.delete(nameOf(0));
          await fleet.create([2]);
        });
        const names = (await fleet.namespaces.list({ prefix: "tenant-" })).map(({ name }) => name);
        expect([names, await fleet.total()]).toEqual([
          [1, 2].map(nameOf),
          program === rollup ? 2 : 0,
        ]);
      },
      { AUTO_CREATE: "on" },
    ),
);
