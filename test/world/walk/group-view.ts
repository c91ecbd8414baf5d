import type { Region } from "../../../src/base/regions.ts";
import { initialConfiguration, membersOf, quorumGroupsOf } from "../../../src/raft/membership.ts";
import type { Configuration, Member } from "../../../src/raft/types.ts";
import type { Degradation } from "../degradation.ts";
import type { SimulatedObject } from "../object.ts";
import type { World } from "../world.ts";

export const idOf = ({ name }: SimulatedObject): string => name.split("/")[1]!;

/** A replica's term, the end of its log, and the last entry in its quiescence record unless a follower was absent. */
type StoredLog = Record<"term" | "last", number> &
  Record<"quiescentTerm" | "quiescentLast", number | null>;

const storedLogQuery = `
  SELECT term, max(base_index, (SELECT coalesce(max(last_index), 0) FROM log)) AS last,
    value ->> '$.last.term' AS quiescentTerm, value ->> '$.last.index' AS quiescentLast
  FROM raft LEFT JOIN meta ON name = 'rest' AND value ->> 'absent' IS NULL`;

/** The group as its disks show it. Looking starts no object, so it does not change a walk. */
export class GroupView {
  /** The names of the objects that a rebuild has declared lost. They never return. */
  readonly lost = new Set<string>();
  /** The regions that fail in part at present. */
  readonly degraded = new Map<Region, Degradation>();
  /** The degradations of links at present, each with its description. */
  readonly degradedLinks = new Map<Degradation, string>();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** The objects of the namespace, whether or not they are members, except for the lost ones. */
  get objects(): SimulatedObject[] {
    return this.#world.replicas().filter(({ name }) => !this.lost.has(name));
  }

  /** The objects that have joined the group, and do not know of a removal. */
  get joined(): SimulatedObject[] {
    return this.objects.filter((object) => object.hasMeta("group") && !object.hasMeta("left"));
  }

  /** The newest configuration on any disk. It has no members before the group exists. */
  get configuration(): Configuration {
    const stored = this.joined.flatMap(({ disk }) =>
      disk
        .exec("SELECT * FROM membership")
        .toArray()
        .map((row) => Object.values(row) as [index: number, json: string]),
    );
    const [newest] = stored.toSorted(([a], [b]) => b - a);
    return newest === undefined
      ? initialConfiguration([])
      : (JSON.parse(newest[1]) as Configuration);
  }

  get members(): readonly Member[] {
    return membersOf(this.configuration);
  }

  /** True if a majority of the voters has its data and no fault, and working links to each other. */
  get hasHealthyMajority(): boolean {
    const { links } = this.#world;
    const groups = quorumGroupsOf(this.configuration);
    const healthy = this.joined.filter(
      ({ fate, disk, region, isDamaged }) =>
        !isDamaged &&
        fate === null &&
        !this.degraded.has(region) &&
        disk.slowMs === 0 &&
        !disk.isFailing,
    );
    const isQuorum = (chosen: readonly SimulatedObject[]): boolean =>
      groups.every((voters) => {
        const among = voters.filter(({ id }) => chosen.some((object) => idOf(object) === id));
        return among.length > voters.length / 2;
      });
    const reaches = (a: SimulatedObject, b: SimulatedObject): boolean =>
      !links.has(`${a.name} ${b.name}`) &&
      ![...this.degradedLinks.keys()].some((each) =>
        each.covers({ from: a.region, isFromEdge: false, to: b.region }),
      );
    const isConnected = (chosen: readonly SimulatedObject[]): boolean =>
      chosen.every((a) => chosen.every((b) => a === b || reaches(a, b)));
    return subsetsOf(healthy).some((chosen) => isQuorum(chosen) && isConnected(chosen));
  }

  /**
   * True if the leader has crashed during a quiescent write, and no replica has begun a newer term. Such a write sets no
   * alarm (Q12). Until the next request, a follower can lack it, or the leader may not know that it is committed.
   */
  get hasInterruptedWrite(): boolean {
    const { members } = this;
    // Only these groups have quiescent writes (Q10).
    if (members.length > 3) return false;
    const logs = this.joined
      .filter((object) => members.some(({ id }) => id === idOf(object)))
      .map((object) =>
        Object.assign({ object }, object.disk.exec<StoredLog>(storedLogQuery).one()),
      );
    return logs.some(
      ({ object, term, last, quiescentTerm, quiescentLast }) =>
        !object.isInMemory &&
        object.lastEnd === "crash" &&
        quiescentTerm === term &&
        quiescentLast! < last &&
        logs.every((other) => other.term <= term),
    );
  }

  /** True if the voters outside a region are a majority that has its data, and no change of the members is under way. */
  survivesLossOf(region: Region): boolean {
    const { voters, learners, outgoing } = this.configuration;
    const others = new Set(
      this.joined.filter((object) => object.region !== region && !object.isDamaged).map(idOf),
    );
    return (
      learners.length + outgoing.length === 0 &&
      voters.filter(({ id }) => others.has(id)).length > voters.length / 2
    );
  }

  /** The replicas 1 to `count`, whether or not they are members. */
  entryReplicas(count: number): SimulatedObject[] {
    return Array.from(
      { length: count },
      (_, i) => this.#world.objects.get(`shop/${i + 1}`) ?? [],
    ).flat();
  }

  /** The present faults of replicas and of the links between them. */
  describeFaults(): string {
    const links = [...this.#world.links].filter(([link]) => link.startsWith("shop/"));
    const objects = [...this.degraded.keys()].map((region) => `${region} degraded`);
    objects.push(...this.degradedLinks.values());
    for (const { name, fate, disk } of this.#world.replicas()) {
      if (fate !== null) objects.push(`${name} ${fate}`);
      if (disk.slowMs > 0) objects.push(`${name} slow by ${disk.slowMs} ms`);
      if (disk.isFailing) objects.push(`${name} with a failing disk`);
    }
    return [...links.map((fault) => fault.join(" ")), ...objects].join(", ") || "no fault";
  }
}

const subsetsOf = <T>(all: readonly T[]): T[][] =>
  all.reduce<T[][]>((subsets, each) => subsets.flatMap((set) => [set, [...set, each]]), [[]]);
