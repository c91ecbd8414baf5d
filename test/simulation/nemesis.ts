import type { Random } from "../../src/raft/random.ts";
import { type MembershipChange, membersOf } from "../../src/raft/membership.ts";
import type { SimulatedEdge } from "./edge.ts";
import type { Host } from "./host.ts";
import { regionOf } from "../support/raft/members.ts";
import type { PlacementReviewer } from "./placement-reviewer.ts";
import type { Simulation } from "./simulation.ts";

/** Enough to replace every founder, with a margin. */
const maxReplicas = 14;

/** Injects the faults of a simulation's profile until a moment of its time. */
export class Nemesis {
  readonly #simulation: Simulation;
  readonly #edges: readonly SimulatedEdge[];
  readonly #reviewers: readonly PlacementReviewer[];
  readonly #endMs: number;

  constructor(
    simulation: Simulation,
    edges: readonly SimulatedEdge[],
    reviewers: readonly PlacementReviewer[],
    endMs: number,
  ) {
    this.#simulation = simulation;
    this.#edges = edges;
    this.#reviewers = reviewers;
    this.#endMs = endMs;
  }

  begin(): void {
    const { faults } = this.#simulation;
    this.#every("crash", faults.crashEveryMs, (random) => this.#crash(random));
    if (faults.crashesAtRest > 0) this.#crashAtRests(this.#simulation.random("crashes at rest"));
    this.#every("evict", faults.evictEveryMs, (random) => this.#evict(random));
    this.#every("transfer", faults.transferEveryMs, (random) => this.#transfer(random));
    this.#every("lull", faults.clientPauseEveryMs, (random) => this.#lull(random));
    this.#every("pause", faults.pauseEveryMs, (random) => this.#pause(random));
    this.#every("disk", faults.diskFailureEveryMs, (random) => this.#breakDisk(random));
    this.#every("jump", faults.clockJumpEveryMs, (random) => this.#jump(random));
    this.#every("stop", faults.clockStopEveryMs, (random) => this.#stopClock(random));
    this.#every("ahead", faults.clockAheadEveryMs, (random) => this.#setAhead(random));
    this.#every("cut", faults.cutEveryMs, (random) => this.#cut(random));
    this.#every("clog", faults.clogEveryMs, (random) => this.#clog(random));
    this.#every("corrupt", faults.corruptEveryMs, (random) => this.#corrupt(random));
    this.#every("edge", faults.edgeCrashEveryMs, (random) => this.#crashEdge(random));
    this.#every("members", faults.membersEveryMs, (random) => this.#change(random));
    for (const reviewer of this.#reviewers) {
      this.#every(reviewer.name, faults.placementEveryMs, () => reviewer.begin());
    }
  }

  /** Runs `work` at random intervals of `meanMs` on average; never if that is 0. */
  #every(concern: string, meanMs: number, work: (random: Random) => void): void {
    if (meanMs === 0) return;
    const random = this.#simulation.random(concern);
    const next = (): void => {
      this.#simulation.scheduler.after(random.between(1, 2 * meanMs), () => {
        if (this.#simulation.scheduler.nowMs > this.#endMs) return;
        work(random);
        next();
      });
    };
    next();
  }

  /** Crashes replicas while the writes of sleeping groups become durable, or soon after. */
  #crashAtRests(random: Random): void {
    const simulation = this.#simulation;
    simulation.onStep = ({ replica, before, output: { persist } }) => {
      const { id, raft, isReplaced } = replica;
      if (persist === null || isReplaced || simulation.scheduler.nowMs > this.#endMs) return;
      // Its rest is still stored, beside the newer term.
      const isDeposed = before.role === "leader" && before.isAsleep && persist.hardState !== null;
      if (isDeposed) {
        simulation.scheduler.after(0, () =>
          simulation.host(id).crash({ survivors: 1, zombieMs: 0 }),
        );
        return;
      }
      const isAtRest = persist.quiescenceRecord !== null || raft.isQuiescent;
      if (!isAtRest || random.between(0, 999) >= simulation.faults.crashesAtRest) return;
      // The others then elect a leader, of which this one hears when it returns.
      if (raft.role === "leader" && random.between(0, 3) === 0)
        return this.#isolate(id, random.between(300, 2000), random.between(0, 1) === 0);
      const afterMs = random.between(0, random.between(0, 1) === 0 ? 2 : 30);
      simulation.scheduler.after(afterMs, () => {
        if (simulation.scheduler.nowMs > this.#endMs) return;
        const [survivors, zombieMs] = [
          random.between(0, 1),
          random.between(0, 1) * random.between(1, 500),
        ];
        simulation.trace.note(
          () => `crash ${id}, keeps ${survivors} writes, zombie for ${zombieMs} ms`,
        );
        simulation.host(id).crash({ survivors, zombieMs });
      });
    };
  }

  /** @param isHidden whether edges cannot reach it either, so that no request ends its rest. */
  #isolate(id: string, ms: number, isHidden: boolean): void {
    const { links, ids, scheduler, trace } = this.#simulation;
    trace.note(
      () => `cut ${id} from ${isHidden ? "everything" : "the other replicas"} for ${ms} ms`,
    );
    for (const other of isHidden ? [...ids, ...this.#edges.map(({ name }) => name)] : ids) {
      links.cut(id, other);
      links.cut(other, id);
    }
    scheduler.after(ms, () => scheduler.nowMs <= this.#endMs && links.reconnectAll());
  }

  #crash(random: Random): void {
    const { faults, hosts, coverage, trace } = this.#simulation;
    const isAll = random.between(0, 999) < faults.crashAll;
    if (isAll) coverage.record("crash of all");
    const victims = isAll ? [...hosts.values()] : [this.#victim(random)];
    for (const victim of victims) {
      const survivors = random.between(0, 3);
      const zombieMs = random.between(0, 999) < faults.zombies ? random.between(1, 3000) : 0;
      trace.note(() => `crash ${victim.id}, keeps ${survivors} writes, zombie for ${zombieMs} ms`);
      victim.crash({ survivors, zombieMs });
      // Usually the next event starts the replica again; sometimes it starts at once.
      if (random.between(0, 1) === 0) victim.whenRunning(() => victim.life.checkLeader(() => {}));
    }
  }

  #evict(random: Random): void {
    const host = this.#victim(random);
    if (!host.evict()) return;
    this.#simulation.coverage.record("eviction");
    this.#simulation.trace.note(() => `evict ${host.id}`);
  }

  #transfer(random: Random): void {
    const { leader, ids, trace } = this.#simulation;
    const to = ids[random.between(0, ids.length - 1)]!;
    if (leader === null) return;
    trace.note(() => `ask ${leader.id} to transfer the leadership to ${to}`);
    this.#simulation
      .host(leader.id)
      .whenRunning(() => leader.isAlive && leader.driver.transferLeadership(to));
  }

  #change(random: Random): void {
    const { leader, hosts, initialMembers, coverage, trace } = this.#simulation;
    if (leader === null || hosts.size >= maxReplicas) return;
    const { configuration } = leader.raft.log;
    const members = membersOf(configuration);
    const anyone = members[random.between(0, members.length - 1)]!.id;
    const region = regionOf(initialMembers[random.between(0, initialMembers.length - 1)]!);
    const change: MembershipChange =
      random.between(0, 2) === 0
        ? { type: "remove", id: anyone }
        : { type: "add", region, replaces: random.between(0, 1) === 0 ? anyone : null };
    trace.note(() => `ask ${leader.id} to ${JSON.stringify(change)}`);
    this.#simulation.host(leader.id).whenRunning(() => {
      if (!leader.isAlive || leader.hasLeft) return;
      void leader.driver.changeMembership(change).then(({ type }) => {
        if (type === "begun") coverage.record("membership change begun");
        if (type === "unknown") coverage.record("membership change with unknown outcome");
      });
    });
  }

  #lull(random: Random): void {
    const { scheduler, coverage, trace } = this.#simulation;
    const ms = random.between(100, 1500);
    coverage.record("client pause");
    trace.note(() => `clients pause for ${ms} ms`);
    this.#simulation.clientPauseEndMs = scheduler.nowMs + ms;
  }

  #pause(random: Random): void {
    const host = this.#victim(random);
    const ms = random.between(100, random.between(0, 1) === 0 ? 1000 : 5000);
    this.#simulation.coverage.record("pause");
    this.#simulation.trace.note(() => `pause ${host.id} for ${ms} ms`);
    host.pause(ms);
  }

  #breakDisk(random: Random): void {
    const host = this.#victim(random);
    this.#simulation.coverage.record("disk failure");
    this.#simulation.trace.note(() => `break the disk of ${host.id}`);
    host.breakStorage(random.between(0, 1) === 0 ? "wait" : "write");
  }

  #jump(random: Random): void {
    const host = this.#victim(random);
    const [min, max] = random.between(0, 3) === 0 ? [-600_000, 600_000] : [-500, 500];
    const before = host.skewMs;
    host.skewMs = random.between(min, max);
    if (host.skewMs < before) this.#simulation.coverage.record("clock set back");
    this.#simulation.trace.note(() => `set the clock of ${host.id} by ${host.skewMs - before} ms`);
  }

  /** Only one replica, so that a majority can know better. */
  #setAhead(random: Random): void {
    const { scheduler, coverage, trace } = this.#simulation;
    const host = this.#simulation.host("1");
    const aheadMs = random.between(0, 1) === 0 ? 0 : 3_600_000;
    const forMs = random.between(0, 1) === 0 ? random.between(1, 1000) : Infinity;
    trace.note(() => `set the clock of 1 ahead by ${aheadMs} ms for ${forMs} ms`);
    if (aheadMs > 0 && this.#simulation.leader?.id === "1") coverage.record("leader's clock ahead");
    host.skewMs = aheadMs;
    if (forMs < Infinity) scheduler.after(forMs, () => (host.skewMs = 0));
  }

  #stopClock(random: Random): void {
    const host = this.#victim(random);
    const ms = random.between(10, 2000);
    this.#simulation.trace.note(() => `stop the clock of ${host.id} for ${ms} ms`);
    host.stopClock(ms);
  }

  #corrupt(random: Random): void {
    this.#simulation.corrupt(this.#victim(random), random);
  }

  #crashEdge(random: Random): void {
    const edge = this.#edges[random.between(0, this.#edges.length - 1)]!;
    this.#simulation.coverage.record("edge crash");
    this.#simulation.trace.note(() => `crash ${edge.name}`);
    edge.crash();
  }

  /** Replaces the current cuts by random ones. */
  #cut(random: Random): void {
    const { links, ids, coverage, trace } = this.#simulation;
    links.reconnectAll();
    const { what, isCut, isOneWay } = this.#drawCut(random);
    for (const a of ids) {
      for (const b of ids) if (a !== b && isCut(a, b)) links.cut(a, b);
    }
    // An edge is on a random side of the partition.
    for (const { name } of this.#edges) {
      const near = ids[random.between(0, ids.length - 1)]!;
      const isApart = random.between(0, 1) === 0;
      for (const id of ids) {
        if (!isApart || id === near) continue;
        if (isCut(near, id)) links.cut(name, id);
        if (isCut(id, near)) links.cut(id, name);
      }
    }
    if (isOneWay) coverage.record("one-way cut");
    trace.note(() => `cut ${what}`);
    const { leader } = this.#simulation;
    const reached = ids.filter(
      (id) => id === leader?.id || !links.isCut(leader?.id ?? "", id),
    ).length;
    if (leader !== null && reached <= ids.length / 2) coverage.record("quorum cut off");
  }

  #drawCut(random: Random): Cut {
    const { ids } = this.#simulation;
    const { id } = this.#victim(random);
    const half = new Set(ids.filter(() => random.between(0, 1) === 0));
    const place = (each: string): number => ids.indexOf(each);
    const ring = (a: string, b: string): boolean => {
      const apart = Math.abs(place(a) - place(b));
      return Math.min(apart, ids.length - apart) > 1;
    };
    const cuts: readonly Cut[] = [
      { what: "nothing", isCut: () => false },
      { what: "random links", isCut: () => random.between(0, 3) === 0, isOneWay: true },
      { what: `all links of ${id}`, isCut: (from, to) => (from === id) !== (to === id) },
      { what: `all links from ${id}`, isCut: (from) => from === id, isOneWay: true },
      { what: `all links to ${id}`, isCut: (_, to) => to === id, isOneWay: true },
      { what: "between two halves", isCut: (from, to) => half.has(from) !== half.has(to) },
      { what: "all links but a ring", isCut: ring },
      {
        what: `between two halves, except at ${id}`,
        isCut: (a, b) => half.has(a) !== half.has(b) && a !== id && b !== id,
      },
    ];
    return cuts[random.between(0, cuts.length - 1)]!;
  }

  /** Swizzle: clogs some links one by one and frees them in another order. */
  #clog(random: Random): void {
    const { links, ids, scheduler, coverage, trace } = this.#simulation;
    const pairs = ids
      .flatMap((a) => ids.map((b): [string, string] => [a, b]))
      .filter(([a, b]) => a !== b && random.between(0, 2) === 0);
    const spanMs = random.between(10, 1500);
    for (const [from, to] of pairs) {
      const fromMs = random.between(0, spanMs);
      const untilMs = fromMs + random.between(1, spanMs);
      scheduler.after(fromMs, () => {
        if (scheduler.nowMs > this.#endMs) return;
        coverage.record("clog");
        trace.note(() => `clog ${from}->${to}`);
        links.clog(from, to);
      });
      scheduler.after(untilMs, () => {
        trace.note(() => `unclog ${from}->${to}`);
        links.unclog(from, to);
      });
    }
  }

  /** A random replica; the leader in at least half of the cases. */
  #victim(random: Random): Host {
    const { ids, leader } = this.#simulation;
    const anyone = ids[random.between(0, ids.length - 1)]!;
    const isLeader = random.between(0, 1) === 0;
    return this.#simulation.host(isLeader ? (leader?.id ?? anyone) : anyone);
  }
}

interface Cut {
  readonly what: string;
  readonly isCut: (from: string, to: string) => boolean;
  readonly isOneWay?: boolean;
}
