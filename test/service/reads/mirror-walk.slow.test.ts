/**
 * Mirrors never understate their age, go back or show half a transaction, while replicas fail, a proxy delays their streams,
 * their wall clocks jump and their machines sleep. `STRUCTURE_SEEDS=3-30` runs more seeds.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { expect, test } from "vitest";
import { Random } from "../../../src/raft/random.ts";
import { putsOf } from "../../world/cache-faults.ts";
import {
  boundMs,
  clientIn,
  type Copy,
  faults,
  inPagesOf,
  inShop,
  type Intercept,
  isWatch,
  open,
  refusal,
  until,
} from "../../world/mirrors.ts";
import type { World } from "../../world/world.ts";

const current = new AsyncLocalStorage<Machine | null>();

/** The clocks and the network of one client. */
class Machine {
  wallLeadMs = 0;
  /** The time that `performance.now` has missed. */
  sleptMs = 0;
  /** The true time at which the machine fell asleep; null while it is awake. */
  asleepSinceMs: number | null = null;
  delayMs = 0;
  refuses: "lists" | "watches" | null = null;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** The store runs outside of the machine, with the true time. */
  readonly intercept: Intercept = (url, send) =>
    current.run(null, async () => {
      await this.#awake();
      if (this.refuses === (isWatch(url) ? "watches" : "lists")) return refusal(503, "unavailable");
      const response = await send();
      await this.#world.pause(this.delayMs / 4);
      await this.#awake();
      return isWatch(url) && response.ok
        ? new Response(this.#delayed(response.body!), response)
        : response;
    });

  #delayed(body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
    let passed: Promise<unknown> = Promise.resolve();
    const delay = new TransformStream<Uint8Array, Uint8Array>({
      transform: (chunk, out) => {
        const due = Promise.all([passed, this.#world.pause(this.delayMs)]).then(() =>
          this.#awake(),
        );
        passed = due.then(() => out.enqueue(chunk)).catch(() => {});
      },
      flush: () => passed.then(() => {}),
    });
    return body.pipeThrough(delay);
  }

  async #awake(): Promise<void> {
    while (this.asleepSinceMs !== null) await this.#world.pause(100);
  }

  async sleep(ms: number): Promise<void> {
    this.asleepSinceMs = this.#world.agenda.nowMs;
    await this.#world.pause(ms);
    [this.sleptMs, this.asleepSinceMs] = [this.sleptMs + ms, null];
  }

  async disturb(random: Random): Promise<void> {
    const ms = random.between(1000, 15_000);
    const kind = random.between(0, 3);
    if (kind === 0) return this.sleep(ms);
    if (kind === 1) this.delayMs = random.between(100, 8000);
    if (kind === 2) this.refuses = random.between(0, 1) === 0 ? "lists" : "watches";
    await this.#world.pause(ms / 2);
    this.wallLeadMs += random.between(-2, 1) * random.between(100, 100_000);
    await this.#world.pause(ms / 2);
    [this.delayMs, this.refuses] = [0, null];
  }
}

/** The end of `inShop` restores both clocks. */
function installClocks(world: World): void {
  const now = Date.now.bind(Date);
  Date.now = () => now() + (current.getStore()?.wallLeadMs ?? 0);
  performance.now = () => {
    const machine = current.getStore();
    return (machine?.asleepSinceMs ?? world.agenda.nowMs) - (machine?.sleptMs ?? 0);
  };
}

/** Each transaction writes the same value to these keys, which are on different pages. */
const keys = ["flags/a", "flags/z"];
const numberIn = (value: string | null | undefined): number => Number.parseInt(value ?? "0");

const [first = 1, last = first] = (process.env["STRUCTURE_SEEDS"] ?? "1-2").split("-").map(Number);
const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i);

test.for(seeds)("No mirror is older than it says, with seed %i", (seed, { annotate }) =>
  inShop(
    async (world) => {
      installClocks(world);
      const random = new Random(seed);
      const clients: { machine: Machine; copy: Copy; seen: number }[] = [];
      for (const [from, pageSize] of [
        ["weur", 1000],
        ["wnam", 1],
        ["oc", 1000],
        ["weur", 2],
      ] as const) {
        const machine = new Machine(world);
        const kv = clientIn(world, {}, inPagesOf(pageSize, machine.intercept), from);
        clients.push({ machine, copy: await current.run(machine, () => open(kv, "any")), seen: 0 });
      }
      const ageOf = ({ machine, copy }: (typeof clients)[number]) =>
        current.run(machine, () => copy.ageMs);
      const acknowledged: { value: number; atMs: number }[] = [];
      const endMs = Date.now() + 300_000;
      const repeat = async (step: () => Promise<unknown>) => {
        while (Date.now() < endMs) await step();
      };
      let [value, samples, young] = [0, 0, 0];
      const write = async () => {
        await world.pause(random.between(1, random.between(0, 1) === 0 ? 300 : 6000));
        const written = random.between(0, 3) === 0 ? ["other"] : keys;
        // An event omits a long value.
        const text = String(++value).padEnd(random.between(0, 5) === 0 ? 70_000 : 0);
        const { status } = await world.ask("enam", "POST", "/txn", {
          body: putsOf(written, text),
          isolate: 9,
        });
        if (status < 300 && written === keys) acknowledged.push({ value, atMs: Date.now() });
        // A write of unknown outcome may still arrive, after the next one.
        if (status >= 300) await world.pause(15_000);
      };
      const strike = async () => {
        await world.pause(random.between(5000, 40_000));
        const all = [...Object.values(faults), () => world.deploy()];
        for (let n = random.between(1, 2); n > 0; n--)
          all[random.between(0, all.length - 1)]!(world, String(random.between(1, 3)));
        await world.pause(random.between(1000, 12_000));
        world.heal();
      };
      const sample = async () => {
        await world.pause(97);
        for (const client of clients.filter(({ machine }) => machine.asleepSinceMs === null)) {
          const shown = numberIn(current.run(client.machine, () => client.copy.get("flags/a")));
          const provedMs = Date.now() - ageOf(client);
          const due = acknowledged.findLast(({ atMs }) => atMs < provedMs)?.value ?? 0;
          if (shown < Math.max(due, client.seen))
            expect.fail(`${shown} is shown after ${client.seen}, and ${due} is due`);
          [client.seen, samples, young] = [
            shown,
            samples + 1,
            young + Number(ageOf(client) <= boundMs),
          ];
        }
      };
      const disturbances = clients.map(
        ({ machine }) =>
          () =>
            world.pause(random.between(1000, 30_000)).then(() => machine.disturb(random)),
      );
      await Promise.all([write, strike, sample, ...disturbances].map(repeat));
      void annotate(`${samples} samples, ${young} within the bound`);
      expect(young).toBeGreaterThan(samples / 2);
      for (const client of clients) {
        expect(await until(world, () => ageOf(client) <= boundMs)).toBeLessThan(30_000);
        const states = client.copy.changes.map((state) =>
          keys.map((key) => numberIn(state.get(key))),
        );
        expect(states.filter(([a, z]) => a !== z)).toEqual([]);
        current.run(null, () => client.copy.close());
      }
    },
    { seed, orphansSockets: seed % 2 === 0 },
  ),
);
