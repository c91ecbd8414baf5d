import type { Region } from "../../../src/base/regions.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import {
  type Degradation,
  degradationKinds,
  linkDegradationKinds,
  type LinkDegradationOptions,
} from "../degradation.ts";
import type { LinkFault } from "../network.ts";
import type { Noise } from "../noise.ts";
import type { SimulatedObject } from "../object.ts";
import { idOf } from "./group-view.ts";
import { hang } from "./hang.ts";
import type { Strike } from "./history.ts";
import { edges, healthyEdge } from "./plan.ts";
import type { Scene } from "./scene.ts";
import { healingMs, startMs } from "./time.ts";

const linkFaults: readonly LinkFault[] = ["request", "response", "error", "limit"];

/** Returns an SQL expression for a blob with another byte in its middle. */
const changed = (blob: string): string =>
  `CAST(substr(${blob}, 1, length(${blob}) / 2) || x'a5' || substr(${blob}, length(${blob}) / 2 + 2) AS BLOB)`;

/** No client may see any of this damage. Lost keys are left out, because reads miss them until the next scan. */
const damages: readonly string[] = [
  "DROP TABLE machine",
  "DROP TABLE blocks",
  "DELETE FROM meta WHERE name = 'schema_version'",
  "UPDATE machine SET revision = revision + 1",
  "UPDATE log SET entries = substr(entries, 2)",
  `UPDATE log SET entries = ${changed("entries")}`,
  `UPDATE blocks SET part_0 = ${changed("part_0")}`,
];

type Kind = Degradation["options"]["kind"];

/** The degrees range from harmless to worse than any timeout. */
const degrees: Readonly<Record<Kind, readonly [least: number, most: number]>> = {
  latency: [100, 6000],
  flush: [100, 6000],
  loss: [0.05, 1],
  "lost-responses": [0.05, 1],
  errors: [0.05, 1],
  overloaded: [0.05, 1],
  flapping: [300, 15_000],
};

const courseOf = (kind: Kind): Strike["course"] =>
  kind === "latency" || kind === "flush" ? "steady" : "erratic";

/** A fault that spans regions, but counts as one for the rule of availability. */
interface Site {
  readonly name: string;
  readonly regions: readonly Region[];
}

/** Both directions are one link. */
const linkBetween = (...regions: [Region, Region]): Site => ({
  name: `link ${regions.toSorted().join("–")}`,
  regions,
});

/** Random faults of the platform. They last until `heal`. */
export class Faults {
  readonly #scene: Scene;
  /** The wiped object, and the rows that it had written until then. */
  #loss: { readonly object: SimulatedObject; readonly rows: number } | null = null;

  #noise: Noise | null = null;

  /** Each lets a hanging batcher continue. */
  readonly #resumes: (() => void)[] = [];

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  get isHealed(): boolean {
    return this.#scene.history.faults.at(-1)?.toMs !== Infinity;
  }

  get hasLostDisk(): boolean {
    return this.#loss !== null;
  }

  /**
   * The wiped object if it is still blank, which shows that no peer has called it since. A sleeping group
   * has no timer that would notice the loss, and its reads need only a majority.
   */
  get unnoticedLoss(): SimulatedObject | null {
    const loss = this.#loss;
    return loss !== null && loss.object.counts.rows === loss.rows ? loss.object : null;
  }

  /** Causes one fault. */
  strike(): void {
    const { dice, group, plan } = this.#scene;
    // Members that have not joined yet can fail too.
    const { joined, members } = group;
    const objects = group.objects.filter(
      (each) => joined.includes(each) || members.some(({ id }) => id === idOf(each)),
    );
    if (objects.length === 0) return;
    const object = dice.pick(objects);
    const peers = objects.filter((each) => each !== object);
    dice.weighted([
      [18, () => this.#crash(object)],
      [8, () => this.#deploy()],
      [20, () => this.strikeRegion(object.region)],
      [12, () => void this.degrade(object.region)],
      [18, () => this.#breakLink(object, dice.pick(objects))],
      [8, () => this.#cutOff(object, peers)],
      [10, () => this.#isolate(dice.pick(edges), peers)],
      [12, () => this.#slowDown(object)],
      [4, () => this.#failDisk(object)],
      [plan.isSparse ? 0 : 5, () => this.strikeRegistry(dice.pick(edges))],
      [plan.isSparse ? 0 : 3, () => this.#failBucket()],
      [this.#mayWipe ? (plan.isSparse ? 10 : 40) : 0, () => this.wipe()],
      [plan.vars.BATCHERS === "on" ? 70 : 0, () => this.#strikeBatchers(objects)],
      [plan.hasLinksAndNoise ? 25 : 0, () => void this.degradeLink(object.region)],
      [plan.hasLinksAndNoise ? 10 : 0, () => this.beginNoise()],
    ])();
  }

  strikeRegion(region: Region): void {
    const fate = this.#scene.dice.pick(["dead", "silent"] as const);
    this.#note(`region ${region} is ${fate}`, region);
    this.#scene.world.strikeRegion(region, fate);
  }

  /** Fails the replicas that new isolates ask first. */
  strikeEntryReplicas(): void {
    const { dice, group, plan } = this.#scene;
    const fate = dice.pick(["dead", "silent"] as const);
    this.#note(`the entry replicas are ${fate}`);
    for (const object of group.entryReplicas(plan.regions.length)) object.strike(fate);
    this.#scene.forget(healthyEdge);
  }

  degrade(region: Region): Degradation {
    const { dice, group, world } = this.#scene;
    const kind = dice.pick(degradationKinds);
    const degree = dice.magnitude(...degrees[kind]);
    const isTwoWay = dice.chance(50);
    this.#note(
      `region ${region} has ${isTwoWay ? "two-way " : ""}${kind} of ${degree.toFixed(2)}`,
      region,
      courseOf(kind),
    );
    const degradation = world.degrade({ region, kind, degree, isTwoWay });
    group.degraded.set(region, degradation);
    return degradation;
  }

  /** Degrades one link of a region with replicas, or all calls that its objects make. Returns the callers' region. */
  degradeLink(region: Region): Region {
    const { dice, group, world } = this.#scene;
    const homes = group.joined.map((each) => each.region).filter((each) => each !== region);
    const peer = dice.pick(homes.length > 0 ? homes : edges);
    const [from, to] = dice.chance(50) ? [peer, region] : [region, peer];
    const link = dice.weighted<Omit<LinkDegradationOptions, "kind" | "degree"> & { from: Region }>([
      [3, { from: peer, to: region, isTwoWay: true }],
      [2, { from, to }],
      [2, { from, to, callers: "objects" }],
      [3, { from: dice.pick(edges), to: region, callers: "edges" }],
      [2, { from: region, to: "*", callers: "objects" }],
    ]);
    // Only an object can be overloaded, and then for all its callers.
    const kind = dice.pick(linkDegradationKinds.filter((each) => each !== "overloaded"));
    // The range of a share almost never yields a link that fails all calls.
    const isTotal = degrees[kind][1] === 1 && dice.chance(40);
    const degree = isTotal ? 1 : dice.magnitude(...degrees[kind]);
    const name = `link ${link.from} ${link.isTwoWay ? "<>" : ">"} ${link.to} has ${kind} of ${degree.toFixed(2)} for ${link.callers ?? "all callers"}`;
    const site = link.to === "*" ? region : linkBetween(link.from, link.to);
    this.#note(name, site, isTotal ? "steady" : courseOf(kind));
    group.degradedLinks.set(world.degrade({ ...link, kind, degree }), name);
    return link.from;
  }

  beginNoise(): void {
    const { dice, plan, world } = this.#scene;
    if (this.#noise !== null) return;
    const options = {
      slowCalls: dice.magnitude(0.005, 0.05),
      callBursts: dice.magnitude(0.005, 0.03),
      flushBursts: dice.magnitude(0.005, 0.03),
      errors: dice.magnitude(0.002, 0.02),
      resets: dice.magnitude(0.001, 0.005),
    };
    const shares = Object.entries(options).map(([kind, share]) => `${kind} ${share.toFixed(3)}`);
    const site = { name: "noise", regions: plan.regions };
    this.#note(`noise with ${shares.join(", ")}`, site, "erratic");
    this.#noise = world.beginNoise(options);
  }

  /** Cuts a replica of the registry off from its peers, or an edge off from the whole registry. */
  strikeRegistry(edge: Region): void {
    const { dice, world } = this.#scene;
    const objects = world.replicas(systemNamespace);
    if (objects.length === 0) return;
    const object = dice.pick(objects);
    if (dice.chance(40)) this.#isolate(edge, objects);
    else
      this.#cutOff(
        object,
        objects.filter((each) => each !== object),
      );
  }

  /** Wipes or damages the disk of a replica, if this walk may do so now. */
  wipe(): void {
    const { dice, group, history, plan } = this.#scene;
    const { joined } = group;
    if (!this.#mayWipe || joined.length === 0) return;
    const object = dice.pick(joined);
    if (plan.damagesDisk) this.#damage(object);
    else {
      this.#note(`${object.name} loses its disk`);
      history.count("lost disks");
      object.wipe();
    }
    this.#loss = { object, rows: object.counts.rows };
  }

  /** Ends these replicas, so that only a rebuild helps. */
  loseForGood(ids: readonly string[]): void {
    const { group, world } = this.#scene;
    this.#note(`replicas ${ids.join()} are lost`);
    for (const id of ids) {
      group.lost.add(world.replica(id).name);
      world.strike(id, "dead");
    }
  }

  heal(): void {
    const { bucket, group, history, world, nowMs } = this.#scene;
    if (this.isHealed) return;
    this.#scene.trace(() => "HEAL");
    world.heal();
    for (const { options, hits } of group.degraded.values())
      history.count(`hits of degradations: ${options.kind}`, hits);
    group.degraded.clear();
    for (const { options, hits } of group.degradedLinks.keys())
      history.count(`hits of degraded links: ${options.kind}`, hits);
    group.degradedLinks.clear();
    if (this.#noise !== null) history.count("hits of noise", this.#noise.hits);
    this.#noise = null;
    for (const resume of this.#resumes.splice(0)) resume();
    bucket.before = () => {};
    for (const name of group.lost) world.objects.get(name)!.strike("dead");
    history.faults.at(-1)!.toMs = nowMs;
  }

  /** A walk that removes members and deletes its namespace wipes a disk only after a quiet time. */
  get #mayWipe(): boolean {
    const { group, history, plan, nowMs } = this.#scene;
    if (!plan.mayLoseDisk || this.hasLostDisk || group.lost.size > 0) return false;
    const sinceMs = nowMs - healingMs;
    return (
      plan.isSparse ||
      (sinceMs > startMs &&
        history.isCalm(sinceMs, nowMs) &&
        history.clusterChanges.every(({ endedMs }) => endedMs < sinceMs))
    );
  }

  #damage(object: SimulatedObject): void {
    const { dice, history } = this.#scene;
    const statement = dice.pick(damages);
    this.#note(`${object.name} is damaged: ${statement}`);
    // The crash may lose the tables of a replica that has just joined.
    object.restart();
    if (!object.hasMeta("group")) return;
    history.count("damaged disks");
    object.damage(statement);
  }

  #crash(object: SimulatedObject): void {
    this.#note(`${object.name} crashes`, null, "brief");
    const { staysOpen, open } = object.sockets;
    if (staysOpen) this.#scene.history.count("sockets orphaned by a single crash", open.length);
    object.restart();
  }

  #strikeBatchers(replicas: readonly SimulatedObject[]): void {
    const { dice, history, world } = this.#scene;
    const all = world.batchers();
    if (all.length === 0) return;
    history.count("faults of batchers");
    const batcher = dice.pick(all);
    const { region } = batcher;
    dice.weighted([
      [3, () => this.#crashSoon(batcher)],
      [2, () => this.#failBatchers(region)],
      [4, () => this.#hang(dice.chance(40) ? all : all.filter((each) => each.region === region))],
      [2, () => this.#isolate(batcher.name, replicas)],
      [2, () => this.#cutOffBatchers(all, replicas)],
      [1, () => this.#isolate(dice.pick(edges), all)],
    ])();
  }

  /** Crashes a batcher several times within a moment, since a single crash rarely meets a request. */
  #crashSoon(batcher: SimulatedObject): void {
    const { dice, world } = this.#scene;
    this.#crash(batcher);
    for (let left = 3; left > 0; left--)
      world.agenda.after(dice.between(0, 400), () => batcher.restart());
  }

  #failBatchers(region: Region): void {
    const fate = this.#scene.dice.pick(["dead", "silent"] as const);
    this.#note(`the batchers of ${region} are ${fate}`, region);
    this.#scene.world.strikeBatchers(region, fate);
  }

  /** Leaves the edges only their own links to the replicas. */
  #cutOffBatchers(all: readonly SimulatedObject[], replicas: readonly SimulatedObject[]): void {
    const fault = this.#scene.dice.pick(linkFaults);
    for (const { name } of all) for (const each of replicas) this.#setLink(name, each, fault);
  }

  /** The batchers continue at the end of all faults, or after some seconds, among the requests of the episode. */
  #hang(batchers: readonly SimulatedObject[]): void {
    const { dice, world } = this.#scene;
    const ms = dice.pick([1000, 4000, 12_000, Infinity]);
    for (const batcher of batchers) {
      this.#note(`${batcher.name} hangs for ${ms} ms`);
      const resume = hang(batcher);
      this.#resumes.push(resume);
      if (ms < Infinity) world.agenda.after(ms, resume);
    }
  }

  #deploy(): void {
    const { dice, world } = this.#scene;
    const spreadMs = dice.pick([0, 300]);
    this.#note("deployment", null, "brief");
    for (const object of world.objects.values())
      world.agenda.after(dice.between(0, spreadMs), () => object.restart());
    for (const edge of [...edges, healthyEdge]) this.#scene.forget(edge);
  }

  #breakLink(one: SimulatedObject, other: SimulatedObject): void {
    const fault = this.#scene.dice.pick(linkFaults);
    this.#setLink(one.name, other, fault);
    if (this.#scene.dice.chance(50)) this.#setLink(other.name, one, fault);
  }

  #cutOff(object: SimulatedObject, peers: readonly SimulatedObject[]): void {
    for (const peer of peers) {
      this.#setLink(object.name, peer, "request", object.region);
      this.#setLink(peer.name, object, "request", object.region);
    }
  }

  /** @param caller the region of an edge, or the name of a batcher. */
  #isolate(caller: string, objects: readonly SimulatedObject[]): void {
    const { dice } = this.#scene;
    for (const object of objects)
      if (dice.chance(85)) this.#setLink(caller, object, dice.pick(linkFaults));
  }

  /** @param region the one to which the fault belongs, if it has further links. */
  #setLink(caller: string, callee: SimulatedObject, fault: LinkFault, region?: Region): void {
    const { world } = this.#scene;
    const from = world.objects.get(caller)?.region ?? (caller as Region);
    const site = region ?? linkBetween(from, callee.region);
    this.#note(`link ${caller} > ${callee.name}: ${fault}`, site);
    world.links.set(`${caller} ${callee.name}`, fault);
  }

  #slowDown({ name, region, disk }: SimulatedObject): void {
    disk.slowMs = this.#scene.dice.pick([100, 400, 900, 2500, 6000]);
    this.#note(`the disk of ${name} is slow by ${disk.slowMs} ms`, region);
  }

  #failDisk({ name, region, disk }: SimulatedObject): void {
    disk.isFailing = true;
    this.#note(`the disk of ${name} fails`, region);
  }

  #failBucket(): void {
    const { bucket, dice } = this.#scene;
    this.#note("calls to the bucket for backups fail");
    bucket.before = () => {
      if (dice.chance(50)) throw new Error("the bucket is unreachable");
    };
  }

  /** @param where the only region or site that suffers. */
  #note(
    name: string,
    where: Region | Site | null = null,
    course: Strike["course"] = "steady",
  ): void {
    const { group, history, nowMs } = this.#scene;
    if (this.isHealed) history.faults.push({ fromMs: nowMs, toMs: Infinity, strikes: [] });
    const site = typeof where === "string" ? { name: where, regions: [where] } : where;
    const isAlone = site !== null && site.regions.every((region) => group.survivesLossOf(region));
    history.faults
      .at(-1)!
      .strikes.push({ name, atMs: nowMs, site: isAlone ? site.name : null, course });
    history.count("faults");
    this.#scene.trace(() => `FAULT ${name}`);
  }
}
