/**
 * One random walk over the whole service. Clients mix all features on a few keys, from many isolates and under
 * faults. Then the store is left alone, and the oracle checks the history. A seed determines the whole walk.
 *
 * The walk has no wrong clocks or WebSocket clients, and its rebuilds lose no writes. Appends have a walk of their own: log-walk.ts.
 */
import { fillWindow } from "../fill-window.ts";
import { leadershipOf } from "../scenario-run.ts";
import { checkHedges } from "./checks/hedges.ts";
import { DiskScans } from "./checks/disk-scans.ts";
import {
  checkAlarms,
  checkBatchers,
  checkConvergence,
  checkIdle,
  checkStatus,
} from "./checks/healing.ts";
import { checkWaiters } from "./checks/locks.ts";
import { checkLateCopies } from "./checks/late-copies.ts";
import { checkNextOwner } from "./checks/next-owner.ts";
import { beginOutage } from "./checks/outage.ts";
import { checkCancellation, checkProgress, sendFirstAttempts } from "./checks/progress.ts";
import { Clients } from "./clients/clients.ts";
import { linearizable } from "./clients/reads.ts";
import { Faults } from "./faults.ts";
import { isDefinite } from "./history.ts";
import { checkHistory } from "./oracle/oracle.ts";
import { batcherModeOf, edges, type Plan } from "./plan.ts";
import { Scene, type Tracer } from "./scene.ts";
import { day, healingMs, hour, minute, second, startMs } from "./time.ts";

export interface WalkResult {
  readonly seed: number;
  /** Broken guarantees, each as "kind: details". */
  readonly findings: readonly string[];
  /** The coverage of the walk. */
  readonly counts: Readonly<Record<string, number>>;
}

/** The number of actions in an episode, and the mean pause between them in ms. */
type Pace = readonly [actions: number, gapMs: number];

const sparsePaces: readonly Pace[] = [
  [1, 150],
  [1, 900],
  [2, 400],
  [3, 8000],
  [5, 15],
];
const densePaces: readonly Pace[] = [
  [2, 500],
  [6, 15_000],
  [12, 3000],
  [20, 600],
  [30, 100],
  [30, 10],
];

export class Walk {
  readonly #seed: number;
  readonly #scene: Scene;
  readonly #faults: Faults;
  readonly #disks: DiskScans;
  readonly #clients: Clients;

  /** @param fixed replaces parts of the random plan. */
  constructor(
    seed: number,
    tracer: Tracer | null = null,
    batchers = batcherModeOf(seed),
    fixed: Partial<Plan> = {},
  ) {
    this.#seed = seed;
    this.#scene = new Scene(seed, tracer, batchers, fixed);
    this.#faults = new Faults(this.#scene);
    this.#disks = new DiskScans(this.#scene);
    this.#clients = new Clients(this.#scene, this.#faults, this.#disks);
  }

  async run(): Promise<WalkResult> {
    const { dice, history, plan, world } = this.#scene;
    try {
      await world.run(async () => {
        await world.pause(startMs);
        if (plan.isSparse) await this.#createDuringFaults();
        else if (plan.isPlaced) await this.#clients.operator.createElsewhere();
        if (plan.isBeyondWindow) await this.#fillWindow();
        if (plan.isSparse && dice.chance(30)) this.#clients.watches.watchAll();
        for (
          let left = plan.isSparse ? dice.between(5, 16) : dice.between(3, 9);
          left > 0;
          left--
        ) {
          await this.#episode();
          await this.#rest();
        }
        await this.#finish();
      });
      checkBatchers(this.#scene);
      checkHistory(history, plan);
    } catch (error) {
      history.find("exception", String((error as Error).stack));
    }
    for (const line of world.errors)
      // The world itself fails if an undamaged replica reports damage.
      if (!/HAS LOST ITS STORAGE|HAS DAMAGED STORAGE|IS DAMAGED/.test(line))
        history.find("error", line.slice(0, 900));
    return { seed: this.#seed, findings: history.findings, counts: history.counts };
  }

  /** Sometimes a region is down at the creation, and sometimes a disk is lost during it or just after. */
  async #createDuringFaults(): Promise<void> {
    const scene = this.#scene;
    const { dice, group, history, plan, world } = scene;
    const isDown = dice.chance(25);
    if (isDown) this.#faults.strikeRegion(dice.pick(plan.regions));
    if (dice.chance(30)) world.agenda.after(dice.between(0, 6000), () => this.#faults.wipe());
    // The first write of a store also creates the registry, and can take longer than a request waits.
    history.faults.unshift({ fromMs: startMs, toMs: startMs, strikes: [] });
    if (plan.isPlaced) await this.#clients.operator.createElsewhere();
    let isCreated = false;
    while (!isCreated && scene.nowMs < startMs + 30 * second)
      isCreated = isDefinite(
        await this.#clients.writes.probe({ region: "enam", isolate: 0, token: null }),
      );
    // An outage and a lost disk together can take the majority.
    if (!isCreated && !(isDown && this.#faults.hasLostDisk))
      history.find("creation", `no write for 30 s with ${group.describeFaults()}`);
    await world.pause(dice.pick([0, 3000, 30_000]));
  }

  /** No client or isolate keeps an earlier floor, so the oracle need not excuse a forgotten write. */
  async #fillWindow(): Promise<void> {
    const scene = this.#scene;
    const { http, writes } = this.#clients;
    const at = scene.rootPlace();
    await writes.probe(at);
    // The leader may first move to its preferred region.
    await scene.world.pause(minute);
    await writes.probe(at);
    const { leader } = await leadershipOf(scene.world);
    http.sequence = await fillWindow(scene.world, leader!);
    for (const region of edges) scene.forget(region);
  }

  /** Some traffic, perhaps with faults in it. */
  async #episode(): Promise<void> {
    const scene = this.#scene;
    const { dice, group, plan, world } = scene;
    const faults = this.#faults;
    const [actions, gapMs] = dice.pick(plan.isSparse ? sparsePaces : densePaces);
    const hasOutage = dice.chance(plan.outagePercent);
    if (hasOutage) await beginOutage(scene, faults, this.#clients);
    const hasFaults = !hasOutage && dice.chance(plan.faultPercent);
    for (let left = actions; left > 0; left--) {
      this.#clients.act();
      await world.pause(dice.between(0, 2 * gapMs));
      if (hasFaults && dice.between(1, actions) <= 2) faults.strike();
      if (dice.between(1, 2 * actions + 2) === 1) faults.heal();
    }
    if (dice.chance(plan.isSparse ? 50 : 80)) await scene.settle();
    if (!faults.isHealed && dice.chance(35)) await checkProgress(scene, this.#clients);
    if (plan.isPlaced && dice.chance(30)) {
      faults.strikeEntryReplicas();
      await checkProgress(scene, this.#clients);
    }
    if (dice.chance(plan.isSparse ? 5 : 35)) await this.#clients.watches.catchUp();
    if (group.lost.size === 0 && !faults.hasLostDisk && dice.chance(plan.rebuildPercent))
      await this.#rebuild();
    if (dice.chance(plan.isSparse ? 35 : 70)) faults.heal();
  }

  async #rebuild(): Promise<void> {
    const scene = this.#scene;
    const { operator, reads, writes } = this.#clients;
    await scene.settle();
    if (!this.#faults.isHealed) return;
    await operator.rebuild(async () => {
      for (let left = 4; left > 0; left--) {
        scene.start(
          scene.dice.chance(60) ? writes.put(scene.place()) : reads.readOften(scene.place()),
        );
        await scene.world.pause(scene.dice.between(0, second));
      }
    });
  }

  /** The pause after an episode. A long one ends all faults before it, or lasts for hours with them. */
  async #rest(): Promise<void> {
    const scene = this.#scene;
    const { dice, plan, world } = scene;
    const longestMs = plan.isSparse
      ? [50, 1500, 15 * second, 15 * second, 70 * second]
      : [2000, 15 * second, 15 * second, 2 * minute, 40 * minute, 5 * hour, 40 * hour];
    const pauseMs = dice.between(0, dice.pick(longestMs));
    if (pauseMs < healingMs)
      return world.pause(this.#faults.isHealed ? pauseMs : Math.min(pauseMs, minute));
    await scene.settle();
    // The world retries the alarm of a failing disk without end, and each start replays the log. A whole window makes that too slow.
    const isCostly = plan.isBeyondWindow && world.replicas().some(({ disk }) => disk.isFailing);
    if (!this.#faults.isHealed)
      return world.pause(Math.min(pauseMs, dice.chance(10) ? (isCostly ? 1 : 20) * hour : minute));
    if (dice.chance(40)) {
      await world.pause(healingMs);
      await this.#checkStatus();
    }
    await this.#scanDisksFor(pauseMs);
  }

  /** Ends all faults, and checks the group after 15 minutes without a request, and again after some days. */
  async #finish(): Promise<void> {
    const scene = this.#scene;
    const { dice, plan, world } = scene;
    const { reads, watches } = this.#clients;
    await scene.settle();
    // The crashes of a deployment may still be pending.
    await world.pause(dice.pick([400, minute]));
    this.#faults.heal();
    await world.pause(healingMs);
    // The manual names this case of healing, which needs a request.
    if (scene.group.hasInterruptedWrite) {
      scene.history.count("interrupted writes that needed a read");
      await reads.list(scene.rootPlace(), linearizable, "");
      await world.pause(healingMs);
    }
    const { unnoticedLoss } = this.#faults;
    await checkConvergence(scene, this.#disks, unnoticedLoss);
    // That check has started each member. One that was damaged in its sleep notices it only now, and sets an alarm to be replaced.
    if (unnoticedLoss?.isDamaged === true) await world.pause(healingMs);
    await watches.stop();
    // An open watch has an alarm for its periodic check, which may have to ring once more.
    if (scene.history.watches.some(({ endedMs }) => endedMs !== null)) await world.pause(healingMs);
    if (plan.isSparse) checkAlarms(scene);
    if (dice.chance(50)) await this.#checkStatus();
    // Half of the walks wait for the erasure without a request.
    if (plan.isSparse || dice.chance(50)) await this.#useHealedGroup();
    // Enough for the longest TTL, then the longest retention time, then an erasure.
    await this.#scanDisksFor(plan.isSparse ? 3 * day : 5 * day);
    checkIdle(scene);
    await reads.list(scene.rootPlace(), linearizable, "");
    if (plan.isSparse) await sendFirstAttempts(scene, this.#clients);
    await checkWaiters(scene, this.#clients);
    await checkHedges(scene, this.#clients);
    await watches.catchUp();
    await checkNextOwner(scene, this.#clients);
    await checkLateCopies(scene, this.#clients);
  }

  async #useHealedGroup(): Promise<void> {
    const scene = this.#scene;
    // The oracle checks that this read shows no expired key.
    await scene.world.pause(2 * minute);
    await this.#clients.reads.list(scene.rootPlace(), { level: "any", past: null }, "");
    await sendFirstAttempts(scene, this.#clients);
    await checkCancellation(scene, this.#clients);
    await this.#clients.watches.catchUp();
    await scene.world.pause(90 * second);
    await checkConvergence(scene, this.#disks, null);
  }

  /** Only the next write notices the loss of a disk. */
  async #checkStatus(): Promise<void> {
    if (!this.#faults.hasLostDisk) await checkStatus(this.#scene, this.#clients.http);
  }

  async #scanDisksFor(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 6 * hour) {
      await this.#scene.world.pause(Math.min(leftMs, 6 * hour));
      if (this.#scene.nowMs > startMs + day) this.#disks.scan(null);
    }
  }
}
