/** A mirror is never older than it says, recovers by itself, and is nearly free while idle. */
import { expect, test } from "vitest";
import { workerDollars } from "../../../src/protocol/prices.ts";
import { Random } from "../../../src/raft/random.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import { countsOfAll, dollarsOf } from "../../world/bill.ts";
import { exportOf, isolateReplica, putsOf, rebuildFromReplica3 } from "../../world/cache-faults.ts";
import { difference } from "../../world/counts.ts";
import {
  boundMs,
  clientIn,
  type Copy,
  faults,
  inShop,
  type Intercept,
  isWatch,
  open,
  put,
  refusal,
  sleeping,
  until,
  withVirtualClock,
} from "../../world/mirrors.ts";

test.for(Object.keys(faults).flatMap((fault) => ["1", "2", "3"].map((id) => [id, fault] as const)))(
  "A kill switch arrives within 3 s while replica %s %s",
  ([id, fault], { annotate }) =>
    inShop(
      async (world) => {
        const copy = await open(clientIn(world), "1h");
        await world.pause(200_000);
        faults[fault]!(world, id);
        await put(world, "flags/kill", "1");
        const writtenMs = Date.now();
        const tookMs = await until(world, () => {
          if (copy.get("flags/kill") === "1") return true;
          expect(copy.ageMs).toBeGreaterThanOrEqual(Date.now() - writtenMs);
          return false;
        });
        void annotate(`${tookMs} ms`);
        expect(tookMs).toBeLessThan(3000);
        copy.close();
      },
      { orphansSockets: fault.includes("orphans") },
    ),
);

test("A kill switch arrives within 3 s while each replica in turn hangs and restarts", () =>
  inShop(async (world) => {
    using copy = await open(clientIn(world), "1h");
    for (const id of ["1", "2", "3"]) {
      await world.pause(20_000);
      world.strike(id, "silent");
      await put(world, "flags/kill", id);
      expect(await until(world, () => copy.get("flags/kill") === id)).toBeLessThan(3000);
      world.heal();
      world.restart(id);
    }
  }));

test("A change arrives by push, and a transaction is never seen in part", () =>
  inShop(async (world) => {
    const copy = await open(clientIn(world));
    await world.pause(3000);
    // The last two values are too long for an event.
    for (const value of ["1", "2", "x".repeat(100_000), "y".repeat(100_000)]) {
      await world.succeed("enam", "POST", "/txn", {
        body: putsOf(["flags/a", "flags/deep/b"], value),
      });
      expect(await until(world, () => copy.get("flags/a") === value)).toBeLessThan(1000);
    }
    expect(
      copy.changes.filter((state) => state.get("flags/a") !== state.get("flags/deep/b")),
    ).toEqual([]);
    expect(copy.changes).toHaveLength(5);
    copy.close();
  }));

test.for([0, 0.2, 5])(
  "A healthy copy stays within its bound without a request, at %s other writes a second",
  (rate) =>
    inShop(async (world) => {
      let requests = 0;
      const copy = await open(clientIn(world, {}, (_, send) => (requests++, send()), "oc"));
      await world.pause(10_000);
      const before = requests;
      for (let n = 0; n < (rate > 1 ? 400 : 2000); n++) {
        if (rate > 0 && n % (10 / rate) === 0) void put(world, "other", "x");
        await world.pause(100);
        expect(copy.ageMs).toBeLessThanOrEqual(boundMs);
      }
      expect(requests - before).toBeLessThanOrEqual(2);
      copy.close();
    }),
);

test("Without a majority, reads throw at the limit that was asked for, and work again afterwards", () =>
  inShop(async (world) => {
    const [strict, lenient] = [await open(clientIn(world)), await open(clientIn(world), "1m")];
    await world.pause(200_000);
    for (const id of ["1", "2"]) world.strike(id, "silent");
    await world.pause(boundMs + 1);
    expect(() => strict.get("flags/kill")).toThrow();
    await world.pause(45_000);
    expect(lenient.get("flags/kill")).toBe("0");
    expect(lenient.ageMs).toBeGreaterThanOrEqual(50_000);
    await world.pause(10_001);
    expect(() => lenient.get("flags/kill")).toThrow();
    world.heal();
    expect(await until(world, () => strict.ageMs < boundMs)).toBeLessThan(15_000);
    expect(strict.get("flags/kill")).toBe("0");
    for (const copy of [strict, lenient]) copy.close();
  }));

test("A restore removes the keys that its file lacks", () =>
  inShop(async (world) => {
    const copy = await open(clientIn(world), "1h");
    await world.pause(200_000);
    await world.succeed("enam", "POST", "/import?replace=true", {
      body: exportOf({ "flags/new": "1" }),
    });
    expect(await until(world, () => copy.get("flags/new") === "1")).toBeLessThan(boundMs);
    expect(copy.get("flags/kill")).toBeNull();
    copy.close();
  }));

test("A rebuild takes a lost write out of the copy", () =>
  inShop(async (world) => {
    await world.pause(5000);
    isolateReplica(world, "3");
    await put(world, "flags/lost", "1");
    const copy = await open(clientIn(world, {}, undefined, "wnam"), "1h");
    await world.pause(10_000);
    expect(copy.get("flags/lost")).toBe("1");
    await rebuildFromReplica3(world);
    const rebuiltMs = Date.now();
    const isRecovered = () => copy.ageMs < Date.now() - rebuiltMs;
    expect(await until(world, isRecovered)).toBeLessThan(30_000);
    expect(copy.get("flags/lost")).toBeNull();
    copy.close();
  }));

test("A namespace that does not exist yet is an empty copy within its bound", () =>
  inShop(async (world) => {
    const kv = clientIn(world, { namespace: "later" });
    const copy = await open(kv);
    await world.pause(30_000);
    expect(copy.get("flags/a")).toBeNull();
    await kv.put("flags/a", "1");
    await world.pause(boundMs);
    expect(copy.get("flags/a")).toBe("1");
    copy.close();
  }));

test("Locks make a registry: the copy shows each holder, and drops one that has crashed", () =>
  inShop(async (world) => {
    const copy = await open(clientIn(world));
    let isCrashed = false;
    const service = clientIn(
      world,
      {},
      (_, send) => (isCrashed ? new Promise(() => {}) : send()),
      "wnam",
    );
    await service.lock("flags/api/1", { ttl: "15s", holder: "10.0.0.7" });
    await world.pause(60_000);
    expect(copy.get("flags/api/1")).toBe("10.0.0.7");
    expect(copy.changes).toHaveLength(2);
    isCrashed = true;
    expect(await until(world, () => copy.get("flags/api/1") === null)).toBeLessThan(16_000);
    copy.close();
  }));

const brokenWatches: Record<string, () => Promise<Response>> = {
  "refused as by release 0.14": () => refusal(400, "bad_parameter"),
  "refused because the namespace is full": () =>
    refusal(503, "unavailable", { "Retry-After": "45" }),
  "held back by a proxy": () => new Promise(() => {}),
};

test.for(Object.keys(brokenWatches))("The bound holds while each watch is %s", (name) =>
  inShop(async (world) => {
    let requests = 0;
    const intercept: Intercept = (url, send) => (
      requests++,
      isWatch(url) ? brokenWatches[name]!() : send()
    );
    const copy = await open(clientIn(world, {}, intercept));
    for (let n = 1; n <= 12; n++) {
      await put(world, "flags/kill", String(n));
      await world.pause(boundMs);
      expect(copy.get("flags/kill")).toBe(String(n));
    }
    expect(requests).toBeLessThan(70);
    copy.close();
  }),
);

test("Proofs that a proxy delays do not make the copy look young", () =>
  inShop(async (world) => {
    let [delayMs, isListRefused] = [0, false];
    const copy = await open(
      clientIn(world, {}, async (url, send) => {
        if (!isWatch(url)) return isListRefused ? Promise.reject(new TypeError("down")) : send();
        const response = await send();
        const late = new TransformStream({
          transform: (chunk, out) =>
            void world
              .pause(delayMs)
              .then(() => out.enqueue(chunk))
              .catch(() => {}),
        });
        return new Response(response.body!.pipeThrough(late), response);
      }),
      "1h",
    );
    await world.pause(10_000);
    isListRefused = true;
    // The delay grows slowly, so that proofs keep arriving.
    for (; delayMs < 20_000; delayMs += 100) await world.pause(500);
    await put(world, "flags/kill", "1");
    await world.pause(10_000);
    expect(copy.get("flags/kill") === "1" || copy.ageMs >= 10_000).toBe(true);
    copy.close();
  }));

test("A revoked token gets no further change, and its copy grows old", () =>
  withAccessControl(
    (world) =>
      withVirtualClock(world, async () => {
        const { token, id } = await createToken(world, {
          prefixes: ["flags/"],
          can: ["read", "watch"],
        });
        const copy = await open(clientIn(world, { token }));
        await world.pause(200_000);
        expect(copy.get("flags/a")).toBeNull();
        await world.succeed("enam", "DELETE", `/v1/tokens/${id}`, bearer(rootToken));
        await world.pause(10_000);
        await world.succeed("enam", "PUT", "/keys/flags/a", {
          body: "secret",
          ...bearer(rootToken),
        });
        await world.pause(boundMs + 1);
        expect(() => copy.get("flags/a")).toThrow();
        expect(copy.changes.some((state) => state.has("flags/a"))).toBe(false);
        copy.close();
      }),
    sleeping,
  ));

test.for([1, 2, 3, 4])(
  "Under random faults, no copy is older than it says, and none goes back, with seed %i",
  // mirror-walk.slow.test.ts checks the same in each merge, with further faults.
  { tags: "long" },
  (seed, { annotate }) =>
    inShop(
      async (world) => {
        const random = new Random(seed);
        const copies: Copy[] = [];
        for (const from of ["weur", "wnam", "oc"] as const)
          copies.push(await open(clientIn(world, {}, undefined, from), "1h"));
        const acknowledged: { value: number; atMs: number }[] = [];
        const endMs = Date.now() + 400_000;
        const repeat = async (step: () => Promise<unknown>) => {
          while (Date.now() < endMs) await step();
        };
        let [value, samples, old] = [0, 0, 0];
        const seen = copies.map(() => 0);
        await Promise.all([
          repeat(async () => {
            await world.pause(random.between(1, random.between(0, 1) === 0 ? 300 : 15_000));
            const [key, body] = [
              random.between(0, 2) === 0 ? "other" : "flags/kill",
              String(++value),
            ];
            const { status } = await world.ask("enam", "PUT", `/keys/${key}`, { body, isolate: 9 });
            if (status < 300 && key !== "other") acknowledged.push({ value, atMs: Date.now() });
            // A write of unknown outcome may still arrive, which is no fault of the copy.
            if (status >= 300) await until(world, () => false, 15_000);
          }),
          repeat(async () => {
            await world.pause(random.between(5000, 30_000));
            const all = [...Object.values(faults), () => world.deploy()];
            for (let n = random.between(1, 2); n > 0; n--)
              all[random.between(0, all.length - 1)]!(world, String(random.between(1, 3)));
            await world.pause(random.between(1000, 12_000));
            world.heal();
          }),
          repeat(async () => {
            await world.pause(97);
            for (const [i, copy] of copies.entries()) {
              const [shown, provedMs] = [Number(copy.get("flags/kill")), Date.now() - copy.ageMs];
              expect(shown).toBeGreaterThanOrEqual(
                acknowledged.findLast(({ atMs }) => atMs < provedMs)?.value ?? 0,
              );
              expect(shown).toBeGreaterThanOrEqual(seen[i]!);
              [seen[i], samples, old] = [shown, samples + 1, old + Number(copy.ageMs > boundMs)];
            }
          }),
        ]);
        void annotate(`${samples} samples, ${old} beyond the bound`);
        await world.pause(20_000);
        for (const copy of copies) expect(copy.ageMs).toBeLessThanOrEqual(boundMs);
        for (const copy of copies) copy.close();
      },
      { seed, orphansSockets: seed % 2 === 0 },
    ),
);

test("An idle copy costs at most $0.05 a month and lets its group sleep, and a closed one costs nothing", () =>
  inShop(async (world) => {
    let requests = 0;
    const copy = await open(clientIn(world, {}, (_, send) => (requests++, send())));
    const monthly = async (): Promise<number> => {
      const [before, sent] = [countsOfAll(world), requests];
      await world.pause(1_200_000);
      const dollars =
        dollarsOf(difference(countsOfAll(world), before)) + (requests - sent - 1) * workerDollars;
      return (dollars * 30 * 72) / 1e6;
    };
    await world.pause(300_000);
    expect(await monthly()).toBeLessThan(0.05);
    expect(world.alarms).toEqual([]);
    copy.close();
    await world.pause(60_000);
    expect(await monthly()).toBeLessThan(0.001);
  }));

test.for([
  ["a key with a TTL", 3000, "weur"],
  ["a key with a TTL", 200_000, "weur"],
  // The two followers are nearest to apac, so its position checks succeed without the leader.
  ["a key with a TTL", 200_000, "apac"],
  ["a lock", 200_000, "weur"],
] as const)(
  "[K14] The age of a copy counts from the expiry of %s if its leader hangs, after %i ms in %s",
  ([kind, idleMs, from]) =>
    inShop(async (world) => {
      using copy = await open(clientIn(world, {}, undefined, from), "1h");
      await world.pause(idleMs);
      const path = kind === "a lock" ? "/locks/flags/trial?ttl=20" : "/keys/flags/trial?ttl=20";
      await world.succeed("enam", kind === "a lock" ? "POST" : "PUT", path, {
        body: "1",
        isolate: 9,
      });
      const expiredMs = Date.now() + 20_000;
      await world.pause(19_000);
      world.strike("1", "silent");
      await until(world, () => Date.now() - copy.ageMs > expiredMs);
      // After an outage, a lock gets extra time.
      expect(copy.get("flags/trial")).toBe(await clientIn(world).get("flags/trial"));
      expect(Date.now() - expiredMs).toBeLessThan(15_000);
    }),
);

test("[K14] A copy needs no request while other keys keep expiring, and a lock is renewed", () =>
  inShop(async (world) => {
    let requests = 0;
    using copy = await open(clientIn(world, {}, (_, send) => (requests++, send()), "oc"));
    const lock = await clientIn(world).lock("flags/leader", { ttl: "6s" });
    await world.pause(130_000);
    for (let n = 0; n < 80; n++, await world.pause(100)) {
      void put(world, `sessions/${n}?ttl=2`, "x");
      expect(copy.ageMs).toBeLessThan(boundMs);
    }
    expect(requests).toBe(2);
    await lock.release();
  }));
