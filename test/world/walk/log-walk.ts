/**
 * A random walk of appends and followers. It has the faults of walk.ts, and also those that the oracle of that walk cannot
 * judge: wrong clocks, and a rebuild that loses writes. A seed determines the whole walk.
 */
import { LogClients, prefix } from "./clients/log.ts";
import { Faults } from "./faults.ts";
import { checkLog } from "./oracle/log.ts";
import { batcherModeOf, homes, type Plan } from "./plan.ts";
import { Scene, type Tracer } from "./scene.ts";
import { minute, second, startMs } from "./time.ts";
import type { WalkResult } from "./walk.ts";

// The first restore of a backup would load this file in real time, during which the clock of the walk runs ahead.
await import("../../../src/files/text/gzip.ts");

/** The most by which a clock is wrong. */
const maxSkewMs = 20 * second;

export class LogWalk {
  readonly #seed: number;
  readonly #scene: Scene;
  readonly #faults: Faults;
  readonly #clients: LogClients;
  /** Each restores an export or a backup. */
  readonly #restores: (() => Promise<unknown>)[] = [];

  /** @param fixed replaces parts of the random plan. */
  constructor(
    seed: number,
    tracer: Tracer | null = null,
    batchers = batcherModeOf(seed),
    fixed: Partial<Plan> = {},
  ) {
    const plan = { isSparse: false, hasTokens: false, mayLoseDisk: false, lost: 0, ...fixed };
    this.#seed = seed;
    this.#scene = new Scene(seed, tracer, batchers, plan);
    this.#faults = new Faults(this.#scene);
    this.#clients = new LogClients(this.#scene);
  }

  async run(): Promise<WalkResult> {
    const { history, world } = this.#scene;
    try {
      await world.run(() => this.#walk());
      history.findings.push(...checkLog(this.#clients.log));
    } catch (error) {
      history.find("exception", String((error as Error).stack));
    }
    for (const line of world.errors) history.find("error", line.slice(0, 900));
    return { seed: this.#seed, findings: history.findings, counts: history.counts };
  }

  async #walk(): Promise<void> {
    const scene = this.#scene;
    const { dice, world } = scene;
    await world.pause(startMs);
    await this.#send("PUT", "/keys/a");
    const [end, followers] = [new AbortController(), new Set<Promise<unknown>>()];
    for (let left = 3; left > 0; left--) scene.start(this.#clients.follow(end.signal), followers);
    const changes = [
      () => this.#whileAppending(() => this.#clients.trim()),
      () => this.#emptyLog(),
      () => this.#whileAppending(() => this.#restore()),
      () => this.#whileAppending(() => this.#restore()),
      () => this.#rebuild(),
      () => world.pause(dice.pick([3 * second, minute])),
    ];
    while (changes.length > 0) {
      if (dice.chance(60)) this.#setClocks();
      await this.#whileAppending(() => this.#strike());
      await this.#clients.audit();
      await changes.splice(dice.between(0, changes.length - 1), 1)[0]!();
    }
    await this.#whileAppending(() => world.pause(second));
    await world.pause(2 * minute);
    await this.#clients.audit();
    end.abort();
    await Promise.all(followers);
  }

  /** Runs work beside a flow of appends, and waits for their results. */
  async #whileAppending(work: () => Promise<unknown>): Promise<void> {
    const scene = this.#scene;
    const gapMs = scene.dice.pick([30, 200, 600]);
    const end = new AbortController();
    const flow = (async () => {
      for (let left = 25; left > 0 && !end.signal.aborted; left--) {
        scene.start(this.#clients.append());
        await scene.world.pause(scene.dice.between(0, 2 * gapMs));
      }
    })();
    await work().finally(() => end.abort());
    await flow;
    await scene.settle();
  }

  async #strike(): Promise<void> {
    const { dice, world } = this.#scene;
    for (let left = dice.between(1, 3); left > 0; left--) {
      await world.pause(dice.between(0, second));
      this.#faults.strike();
      if (dice.chance(30)) this.#setClocks();
    }
    await world.pause(dice.between(0, 5 * second));
    this.#faults.heal();
  }

  /** Sets the clocks of the replicas: each to another time, or all to the same one. */
  #setClocks(): void {
    const scene = this.#scene;
    const { dice, group, history } = scene;
    const draw = (): number => dice.between(-1, 1) * dice.between(0, dice.pick([3000, maxSkewMs]));
    const shared = dice.chance(50) ? draw() : null;
    for (const each of group.objects) each.clockLeadMs = shared ?? draw();
    // A running replica continues the group's time, even if its clock was set back.
    if (dice.chance(50)) for (const each of group.objects) each.restart();
    scene.trace(() => `CLOCKS ${group.objects.map(({ clockLeadMs }) => clockLeadMs).join()}`);
    history.count("appends: changes of clocks");
  }

  /** Afterwards, no stored key shows the last number. */
  async #emptyLog(): Promise<void> {
    await this.#scene.world.pause(2 * second);
    await this.#clients.trim();
  }

  /** Saves the namespace, and restores this or an earlier state. */
  async #restore(): Promise<void> {
    const { dice, history, world } = this.#scene;
    if (dice.chance(50)) {
      const body = await this.#send("GET", "/export");
      this.#restores.push(() => this.#send("POST", "/import?replace", body));
    } else {
      const { id } = JSON.parse(await this.#send("POST", "/backups"));
      const path = `/import?replace&restore=r${this.#scene.nextId()}&piece=1&backup=shop/${id}`;
      this.#restores.push(() => this.#send("POST", path));
    }
    await world.pause(dice.between(0, second));
    await this.#cut(this.#restores.splice(dice.between(0, this.#restores.length - 1), 1)[0]!);
    history.count("appends: restores");
  }

  /** Loses all replicas but one, which may lack the last entries. */
  async #rebuild(): Promise<void> {
    const { dice, group, history, world } = this.#scene;
    const ids = group.members.map(({ id }) => id);
    const survivor = dice.pick(ids);
    const lost = ids.filter((id) => id !== survivor);
    await this.#clients.persist(async () => {
      await this.#send("PUT", "/keys/a");
      await world.pause(3 * second);
      const { replicas } = JSON.parse(await this.#send("GET", "/cluster"));
      const ends = replicas.map((each: { lastLogIndex?: number }) => each.lastLogIndex);
      if (new Set(ends).size > 1) throw new Error("a replica is behind");
    });
    const isLossy = dice.chance(60);
    await this.#cut(async () => {
      if (isLossy) {
        for (const id of lost) world.cut(survivor, id);
        await this.#whileAppending(() => world.pause(2 * second));
      }
      this.#faults.loseForGood(lost);
      world.mend();
      this.#setClocks();
      // Only the survivor's clock can put new keys after those that it has never seen.
      const lastMs = Number(this.#clients.highest.slice(prefix.length, -3));
      if (isLossy) await world.pause(Math.max(0, lastMs - Date.now()) + maxSkewMs + 5 * second);
      const confirm = "I accept that acknowledged writes may be lost";
      await this.#send("POST", "/cluster/rebuild", JSON.stringify({ survivor, lost, confirm }));
    }, isLossy);
    history.count(
      `appends: rebuilds ${isLossy ? "from a replica that was cut off" : "without a loss"}`,
    );
    await this.#whileAppending(async () => {
      for (const region of [dice.pick(homes), dice.pick(homes)])
        await world.ask("enam", "POST", "/cluster/members", { body: JSON.stringify({ region }) });
    });
    this.#faults.heal();
  }

  /** Does something that may remove entries. */
  async #cut(work: () => Promise<unknown>, isLossy = false): Promise<void> {
    const scene = this.#scene;
    const began = scene.nextMoment();
    await work();
    const ended = scene.nextMoment();
    const { entries } = await this.#clients.audit();
    const kept = new Set(entries.map(([key]) => key));
    this.#clients.log.cuts.push({ began, ended, kept, isLossy });
  }

  /** Sends a request of the operator until it succeeds, and returns the body of the response. */
  #send(method: string, path: string, body: string | null = null): Promise<string> {
    const scene = this.#scene;
    scene.trace(() => `${method} ${path}`);
    return this.#clients.persist(
      async () => (await scene.world.succeed("enam", method, path, { body })).text,
    );
  }
}
