import { initialConfiguration, membersOf, quorumGroupsOf } from "../../../src/raft/membership.ts";
import type { Configuration, Member } from "../../../src/raft/types.ts";
import type { SimulatedObject } from "../object.ts";
import type { GeographySimulation } from "../world.ts";

export const idOf = ({ name }: SimulatedObject): string => name.split("/")[1]!;

/** The group as its disks show it. Looking starts no object, so it does not change a walk. */
export class GroupView {
  /** The names of the objects that a rebuild has declared lost. They never return. */
  readonly lost = new Set<string>();
  readonly #world: GeographySimulation;

  constructor(world: GeographySimulation) {
    this.#world = world;
  }

  /** The objects of the namespace, whether or not they are members, except for the lost ones. */
  get objects(): SimulatedObject[] {
    return this.#world.replicas().filter(({ name }) => !this.lost.has(name));
  }

  /** The objects that have joined the group, and do not know of a removal. */
  get joined(): SimulatedObject[] {
    return this.objects.filter((object) => hasNote(object, "group") && !hasNote(object, "left"));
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
      ({ fate, disk }) => fate === null && disk.slowMs === 0 && !disk.isFailing,
    );
    const isQuorum = (chosen: readonly SimulatedObject[]): boolean =>
      groups.every((voters) => {
        const among = voters.filter(({ id }) => chosen.some((object) => idOf(object) === id));
        return among.length > voters.length / 2;
      });
    const isConnected = (chosen: readonly SimulatedObject[]): boolean =>
      chosen.every((a) => chosen.every((b) => a === b || !links.has(`${a.name} ${b.name}`)));
    return subsetsOf(healthy).some((chosen) => isQuorum(chosen) && isConnected(chosen));
  }

  /** True if the replicas 1 to `count` are all dead, whether or not they are still members. */
  areFirstReplicasDead(count: number): boolean {
    const dead = this.#world.replicas().filter(({ fate }) => fate === "dead");
    return dead.filter((object) => Number(idOf(object)) <= count).length === count;
  }

  /** The present faults of replicas and of the links between them. */
  describeFaults(): string {
    const links = [...this.#world.links].filter(([link]) => link.startsWith("shop/"));
    const objects: string[] = [];
    for (const { name, fate, disk } of this.#world.replicas()) {
      if (fate !== null) objects.push(`${name} ${fate}`);
      if (disk.slowMs > 0) objects.push(`${name} slow by ${disk.slowMs} ms`);
      if (disk.isFailing) objects.push(`${name} with a failing disk`);
    }
    return [...links.map((fault) => fault.join(" ")), ...objects].join(", ") || "no fault";
  }
}

function hasNote({ disk }: SimulatedObject, name: string): boolean {
  const hasRow = (table: string, value: string): boolean =>
    disk.exec(`SELECT 1 FROM ${table} WHERE name = ?`, value).toArray().length > 0;
  return hasRow("sqlite_master", "meta") && hasRow("meta", name);
}

const subsetsOf = <T>(all: readonly T[]): T[][] =>
  all.reduce<T[][]>((subsets, each) => subsets.flatMap((set) => [set, [...set, each]]), [[]]);
