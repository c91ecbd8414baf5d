/** A stream with `max_staleness` proves its age to a client in any language, and never understates it. */
import { expect, test, vi } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { watchWindowBytes } from "../../../src/protocol/limits.ts";
import { Random } from "../../../src/raft/random.ts";
import { PositionCheck } from "../../../src/routing/watch/position-check.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import { controlEdgeClocks, exportOf, isolateReplica, putsOf } from "../../world/cache-faults.ts";
import { replicas } from "../../world/in-world.ts";
import { type TimedResponse, World } from "../../world/world.ts";

const boundMs = 5000;
const vars = { SLEEP_AFTER_MS: "1000" };

/** The ages of a stream at which its isolate proves by calls, and by positions. */
const ageMs = { calls: 3000, positions: 130_000 };

const put = (world: World, key = "k", body = "x") =>
  world.succeed("enam", "PUT", `/keys/${key}`, { body, isolate: 9 });

const revisionIn = ({ headers }: TimedResponse): number => Number(headers.get("KV-Revision"));

/** The namespace has revision 1. */
function inShop(work: (world: World) => Promise<void>, seed = 1): Promise<void> {
  const world = new World({ regions: replicas, vars, orphansSockets: true, seed });
  return world.run(async () => {
    await put(world, "start");
    await world.pause(2000);
    await work(world);
  });
}

interface StreamEvent {
  readonly type: string;
  readonly revision: number;
  readonly current_ms?: number;
}

interface StreamOptions {
  readonly from?: Region;
  readonly path?: string;
  readonly init?: RequestInit & { readonly isolate?: number };
  /** The client reads nothing until this resolves. */
  readonly reading?: Promise<unknown>;
}

/** Follows the manual. Its times are true ones, also if the Worker's clock is wrong. By default, replica 3 serves it. */
async function open(world: World, options: StreamOptions = {}) {
  const { from = "weur", path = "/watch?max_staleness=5s", init, reading } = options;
  const sentMs = world.agenda.nowMs;
  const response = await world.fetch(from, "GET", path, init);
  const stream = {
    status: response.status,
    isOpen: response.ok,
    events: [] as StreamEvent[],
    /** The last proof: `revision` has all writes from before `atMs`. */
    proved: { revision: 0, atMs: -Infinity },
    /** The most by which a proof was ahead of its arrival. */
    leadMs: -Infinity,
    get ageMs(): number {
      return world.agenda.nowMs - this.proved.atMs;
    },
  };
  void (async () => {
    await reading;
    for await (const chunk of response.body!)
      for (const [, data] of Buffer.from(chunk)
        .toString()
        .matchAll(/^data: (.*)$/gm)) {
        const event = JSON.parse(data) as StreamEvent;
        stream.events.push(event);
        if (event.current_ms === undefined) continue;
        stream.proved = { revision: event.revision, atMs: sentMs + event.current_ms };
        stream.leadMs = Math.max(stream.leadMs, -stream.ageMs);
      }
  })().finally(() => (stream.isOpen = false));
  return stream;
}

type Stream = Awaited<ReturnType<typeof open>>;

async function oldestIn(world: World, stream: Stream, ms: number): Promise<number> {
  let oldestMs = 0;
  for (let left = ms; left > 0; left -= 100, await world.pause(100))
    oldestMs = Math.max(oldestMs, stream.ageMs);
  return oldestMs;
}

/** To be called when a change that the stream cannot get has been acknowledged. */
async function expectEndWithoutProof(world: World, stream: Stream, ms = 3000): Promise<void> {
  const { nowMs } = world.agenda;
  await world.pause(ms);
  expect(stream.proved.atMs).toBeLessThan(nowMs);
  expect(stream.isOpen).toBe(false);
}

test.each(["weur", "oc"] as const)(
  "[K10] A stream in %s stays within half its bound, idle and beside writes to other keys",
  (from) =>
    inShop(async (world) => {
      const stream = await open(world, { from, path: "/watch?key=k&max_staleness=5s" });
      await world.pause(1500);
      expect(stream.proved.revision).toBe(1);
      expect(await oldestIn(world, stream, ageMs.positions)).toBeLessThan(boundMs / 2);
      for (let n = 0; n < 10; n++) {
        void put(world, "other");
        expect(await oldestIn(world, stream, 700)).toBeLessThan(0.6 * boundMs);
      }
      await world.pause(boundMs);
      expect(stream).toMatchObject({ isOpen: true, proved: { revision: 11 } });
    }),
);

test("Only a stream of server-sent events accepts max_staleness, and no other one gets proofs", () =>
  inShop(async (world) => {
    const headers = { Upgrade: "websocket" };
    const refusals = [
      await world.ask("weur", "GET", "/watch?max_staleness=5s&wait=1s"),
      await world.ask("weur", "GET", "/watch?max_staleness=5s", { headers }),
      await world.ask("weur", "GET", "/watch?max_staleness=2h"),
      await world.ask("weur", "GET", "/watch?max_staleness="),
    ];
    for (const { status, text } of refusals)
      expect([status, JSON.parse(text).detail]).toEqual([
        400,
        expect.stringContaining("max_staleness"),
      ]);
    const [plain, rare] = [
      await open(world, { path: "/watch" }),
      await open(world, { path: "/watch?max_staleness=1h" }),
    ];
    await world.pause(30_000);
    expect(plain.proved.atMs).toBe(-Infinity);
    expect(await oldestIn(world, rare, 30_000)).toBeLessThan(10_000);
  }));

const faults: Record<string, (world: World) => void> = {
  hangs: (world) => world.strike("3", "silent"),
  "is cut off": (world) => isolateReplica(world, "3"),
  "orphans its sockets": (world) => world.restart("3"),
};

test.each(
  Object.keys(faults).flatMap((fault) =>
    (["calls", "positions"] as const).map((by) => [fault, by] as const),
  ),
)(
  "[K12] If its follower %s, a stream that is proved by %s ends, and resumes elsewhere",
  (fault, by) =>
    inShop(async (world) => {
      const stream = await open(world);
      await world.pause(ageMs[by]);
      faults[fault]!(world);
      await put(world);
      await expectEndWithoutProof(world, stream);
      const next = await open(world, { path: "/watch?from=1&max_staleness=5s" });
      await world.pause(500);
      expect(next.proved.revision).toBe(2);
      expect(next.events.map(({ type }) => type)).toContain("put");
    }),
);

test("[K10] A deposed leader proves nothing", () =>
  inShop(async (world) => {
    world.links.set("enam shop/2", "error").set("enam shop/3", "error");
    const stream = await open(world, { from: "enam" });
    world.mend();
    await world.pause(ageMs.calls);
    isolateReplica(world, "1");
    while ((await world.ask("weur", "PUT", "/keys/k", { body: "x" })).status >= 300);
    await expectEndWithoutProof(world, stream, 5000);
  }));

test("[K10] Without a majority, proofs stop", () =>
  inShop(async (world) => {
    const stream = await open(world);
    await world.pause(ageMs.calls);
    for (const id of ["1", "2"]) world.strike(id, "silent");
    await expectEndWithoutProof(world, stream, 15_000);
  }));

test("[K10] A stream that has missed a restore gets no proof", () =>
  inShop(async (world) => {
    const [stream, cutOff] = [await open(world, { from: "wnam" }), await open(world)];
    await world.pause(ageMs.calls);
    isolateReplica(world, "3");
    await world.succeed("enam", "POST", "/import?replace=true", { body: exportOf({ a: "1" }) });
    await Promise.all([stream, cutOff].map((each) => expectEndWithoutProof(world, each)));
    expect(stream.events.at(-1)!.type).toBe("compacted");
  }));

test("[K10] A stream gets no proof from a rebuilt group, although it has a higher revision", () =>
  inShop(async (world) => {
    isolateReplica(world, "3");
    await put(world, "lost");
    const stream = await open(world, { from: "wnam" });
    await world.pause(ageMs.calls);
    // Replica 2 keeps serving the stream, and nobody tells it of the rebuild.
    world.strike("1", "dead");
    world.links.set("oc shop/2", "error");
    const confirm = "I accept that acknowledged writes may be lost";
    const body = JSON.stringify({ survivor: "3", lost: ["1", "2"], confirm });
    await world.succeed("oc", "POST", "/cluster/rebuild", { body });
    await expectEndWithoutProof(world, stream, 15_000);
  }));

test("[K10] An orphaned stream gets no proof from a new group that has the same revision", () =>
  inShop(async (world) => {
    // A name can be freed only a minute after its creation.
    await world.pause(60_000);
    const stream = await open(world, { path: "/watch?max_staleness=1h" });
    await world.pause(1000);
    for (const id of ["1", "2", "3"]) world.wipe(id);
    await world.ask("enam", "DELETE", "?confirm=shop", { isolate: 1 });
    expect(
      revisionIn(await world.succeed("enam", "PUT", "/keys/k", { body: "x", isolate: 2 })),
    ).toBe(1);
    await open(world, { init: { isolate: 3 } });
    await expectEndWithoutProof(world, stream, 15_000);
  }));

test.each(["missing", "deleted"] as const)(
  "A stream of a %s namespace gets proofs, and its first key",
  (state) =>
    inShop(async (world) => {
      const ns = state === "missing" ? "/v1/ns/later" : "/v1/ns/shop";
      if (state === "deleted") await world.succeed("enam", "DELETE", "?confirm=shop");
      const stream = await open(world, { path: `${ns}/watch?max_staleness=5s` });
      await world.pause(boundMs);
      expect(await oldestIn(world, stream, 20_000)).toBeLessThan(boundMs / 2);
      const written = await world.succeed("enam", "PUT", `${ns}/keys/k`, { body: "x", isolate: 9 });
      const { nowMs } = world.agenda;
      await world.pause(boundMs);
      expect(stream.proved.revision).toBe(revisionIn(written));
      expect(stream.proved.atMs).toBeGreaterThan(nowMs);
    }),
);

test.each([-3_600_000, -900, 900, 3_600_000])(
  "[K11] No proof is too young after the Worker's clock has jumped by %i ms",
  (jumpMs) =>
    inShop(async (world) => {
      const clocks = controlEdgeClocks();
      const stream = await open(world);
      await world.pause(ageMs.calls);
      clocks.lagMs -= jumpMs;
      await world.pause(ageMs.calls);
      expect(stream.leadMs).toBeLessThan(0);
      expect(!stream.isOpen || stream.ageMs < boundMs).toBe(true);
      isolateReplica(world, "3");
      await put(world);
      await expectEndWithoutProof(world, stream);
    }),
);

test.each([
  [2000, 2500],
  [3_600_000, 100],
])("[K11] A stream uses no proof from before its clock was set back by %i ms", (ms, idleMs) =>
  inShop(async (world) => {
    const clocks = controlEdgeClocks();
    await world.succeed("weur", "GET", "/keys/start?consistency=bounded&max_staleness=5s");
    const readMs = world.agenda.nowMs;
    await world.pause(idleMs);
    isolateReplica(world, "3");
    await put(world);
    clocks.lagMs = ms;
    const stream = await open(world, { path: "/watch?from=1&max_staleness=5s" });
    for (let n = 0; n < 30; n++, await world.pause(100))
      expect(stream.proved.revision === 2 || stream.proved.atMs <= readMs).toBe(true);
  }),
);

test("[K11] No proof is too young if the Worker's clock jumps while the stream opens", () =>
  inShop(async (world) => {
    const clocks = controlEdgeClocks();
    const opening = open(world, { from: "oc" });
    await world.pause(100);
    clocks.lagMs = -900;
    const stream = await opening;
    await world.pause(boundMs);
    expect(stream.ageMs).toBeLessThan(boundMs);
    expect(stream.leadMs).toBeLessThan(0);
  }));

test("[K12] A slow client keeps its stream, and gets each proof after the changes that it covers", () =>
  inShop(async (world) => {
    const reading = Promise.withResolvers<void>();
    const stream = await open(world, { reading: reading.promise });
    const body = putsOf(["a", "b"], "x".repeat(watchWindowBytes / 8));
    for (let n = 0; n < 12; n++) await world.succeed("enam", "POST", "/txn", { body });
    const { nowMs } = world.agenda;
    await world.pause(20_000);
    reading.resolve();
    await world.pause(boundMs);
    expect(stream).toMatchObject({ isOpen: true, proved: { revision: 13 } });
    expect(stream.proved.atMs).toBeGreaterThan(nowMs);
    let puts = 0;
    for (const { type, revision } of stream.events) {
      if (type === "put") puts++;
      else expect(puts).toBe(2 * (revision - 1));
    }
  }));

test("[K13] The streams of an isolate share their reads, also after the reader's request has ended", () =>
  inShop(async (world) => {
    // Positions would replace the reads after a few seconds.
    using _ = vi.spyOn(PositionCheck.prototype, "run").mockResolvedValue(null);
    const callsIn = async (ms: number) => (await world.count(() => world.pause(ms))).requests;
    const first = world.begin("weur", "GET", "/watch?max_staleness=5s");
    await world.pause(ageMs.calls);
    const alone = await callsIn(14_000);
    const streams = await Promise.all(Array.from({ length: 10 }, () => open(world)));
    expect(await callsIn(14_000)).toBeLessThanOrEqual(alone + 2);
    first.cancel();
    expect(await oldestIn(world, streams[0]!, 10_000)).toBeLessThan(boundMs);
  }));

test("[K13] Idle streams need no call and no alarm, even if a plain watch holds the position sockets", () =>
  inShop(async (world) => {
    await open(world, { path: "/watch" });
    await world.pause(ageMs.positions);
    const stream = await open(world);
    await world.pause(10_000);
    const counts = await world.count(async () =>
      expect(await oldestIn(world, stream, 60_000)).toBeLessThan(boundMs / 2),
    );
    expect(counts).toMatchObject({ requests: 0, alarmsRung: 0 });
    expect(counts.messages).toBeLessThanOrEqual(2 * 60 + 2);
  }));

test("A stream ends if its request may make no more calls", () =>
  inShop(async (world) => {
    const stream = await open(world);
    await world.pause(ageMs.calls);
    for (const id of ["1", "2", "3"]) world.links.set(`weur shop/${id}`, "limit");
    await world.pause(15_000);
    expect(stream.isOpen).toBe(false);
  }));

test("An expiry reaches a stream with proofs although all alarms are lost", () =>
  inShop(async (world) => {
    const stream = await open(world);
    await put(world, "k?ttl=150");
    await world.pause(140_000);
    for (const replica of world.replicas()) replica.setAlarm(null);
    await world.pause(10_000 + 15_000);
    expect(stream.events.map(({ type }) => type)).toContain("expire");
  }));

test("A token for one prefix gets proofs without the right to read, until it is revoked", () =>
  withAccessControl(
    async (world) => {
      const { token, id } = await createToken(world, { prefixes: ["a/"], can: ["watch"] });
      const stream = await open(world, {
        path: "/watch?prefix=a/&max_staleness=5s",
        init: bearer(token),
      });
      await world.succeed("enam", "PUT", "/keys/secret", { body: "x", ...bearer(rootToken) });
      await world.pause(ageMs.calls);
      expect(await oldestIn(world, stream, 10_000)).toBeLessThan(boundMs / 2);
      expect(new Set(stream.events.map(({ type }) => type))).toEqual(new Set(["progress"]));
      await world.succeed("enam", "DELETE", `/v1/tokens/${id}`, bearer(rootToken));
      await world.pause(10_000);
      expect(stream.isOpen).toBe(false);
    },
    { vars },
  ));

test.each([1, 2])(
  "[K10] No proof is too young under random faults and clock jumps, with seed %i",
  (seed) =>
    inShop(async (world) => {
      const random = new Random(seed);
      const clocks = controlEdgeClocks();
      const acknowledged: { revision: number; atMs: number }[] = [];
      const endMs = world.agenda.nowMs + 200_000;
      const repeat = async (step: () => Promise<unknown>): Promise<void> => {
        while (world.agenda.nowMs < endMs) await step();
      };
      let proofs = 0;
      const follow = (from: Region) => async () => {
        const stream = await open(world, { from });
        for (let last = stream.proved; stream.isOpen && world.agenda.nowMs < endMs;) {
          await world.pause(100);
          if (last === stream.proved) continue;
          last = stream.proved;
          const { atMs, revision } = last;
          expect(revision).toBeGreaterThanOrEqual(
            acknowledged.findLast((each) => each.atMs < atMs)?.revision ?? 0,
          );
          expect(stream.leadMs).toBeLessThan(0);
          proofs++;
        }
        await world.pause(200);
      };
      await Promise.all([
        repeat(follow("weur")),
        repeat(follow("oc")),
        repeat(async () => {
          await world.pause(random.between(1, random.between(0, 1) === 0 ? 300 : 5000));
          const response = await world.ask("enam", "PUT", "/keys/k", { body: "x" });
          if (response.status < 300)
            acknowledged.push({ revision: revisionIn(response), atMs: world.agenda.nowMs });
        }),
        repeat(async () => {
          await world.pause(random.between(3000, 15_000));
          const id = String(random.between(1, 3));
          [
            () => world.strike(id, "silent"),
            () => isolateReplica(world, id),
            () => world.restart(id),
          ][random.between(0, 2)]!();
          await world.pause(random.between(1000, 8000));
          world.heal();
        }),
        repeat(async () => {
          await world.pause(random.between(3000, 20_000));
          clocks.lagMs += random.between(0, 4000) - 2000;
        }),
      ]);
      expect(proofs).toBeGreaterThan(150);
    }, seed),
);
