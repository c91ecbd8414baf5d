import type { DiskScans } from "../checks/disk-scans.ts";
import type { Faults } from "../faults.ts";
import type { Place, Scene } from "../scene.ts";
import { Http } from "./http.ts";
import { Leases } from "./leases.ts";
import { Library } from "./library.ts";
import { Operator } from "./operator.ts";
import { Ranges } from "./ranges.ts";
import { Reads } from "./reads.ts";
import { Restores } from "./restores.ts";
import { Tokens } from "./tokens.ts";
import { Values } from "./values.ts";
import { Watches } from "./watches.ts";
import { Writer } from "./writer.ts";
import { Writes } from "./writes.ts";

type Action = (at: Place) => Promise<unknown>;

/** All clients and operators of a walk, and how often each of them acts. */
export class Clients {
  readonly http: Http;
  readonly reads: Reads;
  readonly writes: Writes;
  readonly watches: Watches;
  readonly leases: Leases;
  readonly tokens: Tokens;
  readonly operator: Operator;
  readonly #scene: Scene;
  readonly #actions: readonly (readonly [weight: number, action: Action])[];
  /** The actions that an application starts several of at once. */
  readonly #calls: readonly Action[];

  constructor(scene: Scene, faults: Faults, disks: DiskScans) {
    const { dice, plan } = scene;
    const http = new Http(scene);
    const values = new Values(scene);
    const writer = new Writer(scene, http, values);
    const reads = new Reads(scene, http, values);
    const writes = new Writes(scene, writer, values, reads);
    const ranges = new Ranges(scene, reads, writes, values);
    const watches = new Watches(scene, http);
    const leases = new Leases(scene, http, writer, values);
    const library = new Library(scene, http, writer, values);
    const restores = new Restores(scene, http, writer, values, writes, reads, watches);
    const tokens = new Tokens(scene, http, reads, writes, watches, faults);
    const operator = new Operator(scene, http, reads, watches, faults, disks);
    this.#scene = scene;
    this.http = http;
    this.reads = reads;
    this.writes = writes;
    this.watches = watches;
    this.leases = leases;
    this.tokens = tokens;
    this.operator = operator;
    this.#calls = [
      (at) => writes.put(at),
      (at) => writes.delete(at),
      (at) => writes.transact(at),
      (at) => writes.touchOrIncrement(at),
      (at) => library.write(at),
      (at) => reads.read(at),
    ];
    // Each walk stresses other features, and leaves some out.
    const some = (weight: number): number => weight * dice.pick([0, 1, 1, 3]);
    const unlessSparse = (weight: number): number => (plan.isSparse ? 0 : some(weight));
    this.#actions = [
      [plan.isSparse ? 80 : 40, (at) => writes.put(at)],
      [some(10), (at) => writes.delete(at)],
      [some(20), (at) => writes.transact(at)],
      [plan.rangeWeight, (at) => ranges.transact(at)],
      [some(10), (at) => writes.touchOrIncrement(at)],
      [some(3), (at) => writes.deleteRange(at)],
      [plan.isSparse ? 0 : dice.pick([0, 0, 0, 1]), (at) => writes.putMany(at)],
      [some(2), (at) => writes.import(at)],
      [plan.leaseWeight + some(12), (at) => leases.useLease(at)],
      [plan.leaseWeight + some(10), (at) => leases.useLock(at)],
      [some(14), (at) => library.write(at)],
      [some(5), (at) => library.read(at)],
      [80, (at) => reads.read(at)],
      [unlessSparse(4), (at) => reads.readOften(at)],
      [unlessSparse(2), (at) => watches.watch(at)],
      [unlessSparse(1), (at) => restores.save(at)],
      [unlessSparse(3), (at) => restores.restore(at)],
      [plan.hasTokens ? 4 : 0, (at) => tokens.create(at)],
      [plan.hasTokens ? plan.revocationWeight : 0, (at) => tokens.revoke(at)],
      [unlessSparse(4), (at) => operator.setHistory(at)],
      [unlessSparse(2), (at) => operator.compact(at)],
      [unlessSparse(1), (at) => operator.deleteNamespace(at)],
      [some(plan.isSparse ? 20 : 2), (at) => operator.changeCluster(at)],
    ];
  }

  /** Starts a random action in the background. */
  act(): void {
    const scene = this.#scene;
    const at = scene.clientPlace();
    if (scene.dice.chance(scene.plan.isSparse ? 25 : 3)) scene.forget(at.region);
    if (scene.dice.optionalChance(scene.plan.parallelPercent)) this.#callInParallel(at);
    else scene.start(scene.dice.weighted(this.#actions)(at));
  }

  /** Starts calls of one or two kinds, which share the connections of one request. */
  #callInParallel(at: Place): void {
    const scene = this.#scene;
    const { dice, history, world } = scene;
    const place = { ...at, connections: world.newConnections() };
    const kinds = [dice.pick(this.#calls), dice.pick(this.#calls)];
    history.count("requests with parallel calls");
    for (let left = dice.between(2, 10); left > 0; left--) scene.start(dice.pick(kinds)(place));
  }
}
