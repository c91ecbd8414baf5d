import type { Random } from "../../src/raft/random.ts";
import { type TortureCluster, namespace } from "./cluster.ts";
import { call } from "./http.ts";
import { pause } from "./pause.ts";
import type { RequestGate } from "./request-gate.ts";
import type { StallCheck } from "./stall-check.ts";
import type { Workerd } from "../support/clusters/workerd.ts";

/** A fault that lasts for a limited time. */
export interface Fault {
  readonly name: string;
  /** True if it needs a cluster without other faults. */
  readonly isAlone?: boolean;
  /** True if writes must continue during it. Other faults excuse a stall. */
  readonly isTolerated?: boolean;
  /** Resolves when the fault is over and killed processes run again. */
  readonly strike: (scene: Scene) => Promise<void>;
}

export interface Scene {
  readonly cluster: TortureCluster;
  readonly gate: RequestGate;
  readonly stalls: StallCheck;
  readonly random: Random;
  /** A random process; often that of the leader. */
  readonly victim: string;
  readonly ms: number;
  readonly log: (line: string) => void;
}

async function killFor(processes: readonly Workerd[], ms: number): Promise<void> {
  await Promise.all(processes.map((each) => each.kill()));
  await pause(ms);
  await Promise.all(processes.map((each) => each.start()));
}

export const killOne: Fault = {
  name: "kill -9 of one replica",
  async strike({ cluster, victim, ms, log }) {
    log(`kill -9 of replica ${victim}, for ${ms} ms`);
    await killFor([cluster.replicas.get(victim)!], ms);
  },
};

export const killAll: Fault = {
  name: "kill -9 of all replicas",
  async strike({ cluster, ms, log }) {
    log(`kill -9 of all replicas, for ${ms} ms`);
    await killFor([...cluster.replicas.values()], ms);
  },
};

export const killMajority: Fault = {
  name: "kill -9 of a majority",
  async strike({ cluster, victim, ms, log }) {
    const others = cluster.ids.filter((id) => id !== victim);
    const victims = [victim, ...others.slice(0, cluster.ids.length >> 1)];
    log(`kill -9 of replicas ${victims.join(" ")}, for ${ms} ms`);
    await killFor(
      victims.map((id) => cluster.replicas.get(id)!),
      ms,
    );
  },
};

export const killEdge: Fault = {
  name: "kill -9 of an edge",
  async strike({ cluster, random, log }) {
    const names = [...cluster.edges.keys()];
    const name = names[random.between(0, names.length - 1)]!;
    log(`kill -9 of edge ${name}`);
    await killFor([cluster.edges.get(name)!], 0);
  },
};

export const stopOne: Fault = {
  name: "SIGSTOP of one replica",
  async strike({ cluster, victim, random, log }) {
    const ms = random.between(1000, 5000);
    log(`SIGSTOP of replica ${victim}, for ${ms} ms`);
    const replica = cluster.replicas.get(victim)!;
    replica.stop();
    await pause(ms);
    replica.resume();
  },
};

/** Requests find the group asleep, and replicas lose their memory between or during them. */
export const rareRequests: Fault = {
  name: "rare requests with evictions",
  isAlone: true,
  async strike({ cluster, gate, random, log }) {
    const all = [...cluster.replicas.values()];
    await gate.closeDuring([...cluster.edges.keys()], async () => {
      await pause(600);
      const before = await cluster.leader();
      for (let round = 0; round < 4; round++) {
        for (let n = 0; n < 4; n++) {
          await pause(random.between(60, 250));
          gate.admitOne();
        }
        await pause(random.between(0, 1) === 0 ? random.between(0, 20) : 400);
        await killFor(
          all.filter(() => random.between(0, 3) > 0),
          0,
        );
      }
      const after = await cluster.leader();
      log(
        `rare requests with evictions, from term ${before?.term} to ${after?.term}, revision ${before?.revision} to ${after?.revision}`,
      );
    });
  },
};

/** Not a fault, but it causes an election. */
const transferLeadership: Fault = {
  name: "leadership transfer",
  async strike({ cluster, random, log }) {
    const members = await cluster.statuses();
    const replica = members[random.between(0, members.length - 1)]?.id;
    if (replica === undefined) return;
    log(`transfer the leadership to replica ${replica}`);
    await request(cluster, "POST", "leader", JSON.stringify({ replica }));
  },
};

/** Replaces a member by a new replica in the same process, at once or after removing it. */
const replaceOne: Fault = {
  name: "replacing a member",
  async strike({ cluster, random, log }) {
    const leader = await cluster.leader();
    if (leader === null) return;
    const { members, nextId } = leader;
    const old = members.find(({ id }) => cluster.homeOf(id) === cluster.homeOf(nextId))?.id;
    const isAtOnce = random.between(0, 2) > 0;
    log(`replica ${nextId} replaces ${old ?? "none"}${isAtOnce ? "" : ", after its removal"}`);
    if (old !== undefined && !isAtOnce) await request(cluster, "DELETE", `members/${old}`);
    const body = old !== undefined && isAtOnce ? { replaces: old } : { region: "local" };
    await request(cluster, "POST", "members", JSON.stringify(body));
  },
};

/** The request may fail because of other faults. */
async function request(
  cluster: TortureCluster,
  method: string,
  path: string,
  body = "",
): Promise<void> {
  const [edge] = [...cluster.edges.values()];
  const url = `${edge!.url}/v1/ns/${namespace}/cluster/${path}?timeout=3s`;
  await call({ method, url, headers: {}, body, timeoutMs: 4000 }).catch(() => {});
}

export const lossyLinks: Fault = {
  name: "lossy links",
  async strike({ cluster, random, ms, log }) {
    const lost = random.between(20, 75);
    log(`${2 * lost} ‰ of all calls lost, half of them after the request arrived, for ${ms} ms`);
    const losses = { lostRequests: lost, lostResponses: lost, duplicatedRequests: lost };
    cluster.links.faults = { ...cluster.links.faults, ...losses };
    await pause(ms);
    cluster.links.faults = {
      ...cluster.links.faults,
      lostRequests: 0,
      lostResponses: 0,
      duplicatedRequests: 0,
    };
  },
};

export const slowLinks: Fault = {
  name: "slow links",
  async strike({ cluster, random, ms, log }) {
    const delayMs = random.between(10, 300);
    log(`requests and responses take up to ${delayMs} ms each, for ${ms} ms`);
    cluster.links.faults = { ...cluster.links.faults, delayMs };
    await pause(ms);
    cluster.links.faults = { ...cluster.links.faults, delayMs: 0 };
  },
};

/** The victim's heartbeats still arrive in time. The fault lasts long enough for the ejection of a leader. */
export const slowOne: Fault = {
  name: "one slow replica",
  async strike({ cluster, victim, random, log }) {
    const slow = { home: victim, ms: random.between(550, 1200), hits: 0 };
    const ms = random.between(5000, 8000);
    const before = await cluster.leader();
    log(`calls to replica ${victim} are ${slow.ms} ms late, for ${ms} ms`);
    cluster.links.slow = slow;
    await pause(ms);
    if (cluster.links.slow === slow) cluster.links.slow = null;
    const after = await cluster.leader();
    log(`${slow.hits} calls were late; the leader was ${before?.id}, and is ${after?.id}`);
  },
};

type IsCut = (from: string, to: string) => boolean;

/** Cuts links for some time. Each edge is on the side of a random replica. */
const partition = (name: string, draw: (scene: Scene) => IsCut): Fault => ({
  name,
  async strike(scene) {
    const { cluster, random, ms, log } = scene;
    const { ids, links } = cluster;
    const isCut = draw(scene);
    const cuts: string[] = [];
    const restores: (() => void)[] = [];
    const beside = (): string => ids[random.between(0, ids.length - 1)]!;
    const parties = [
      ...ids.map((id) => ({ name: id, at: id })),
      ...[...cluster.edges.keys()].map((edge) => ({ name: edge, at: beside() })),
    ];
    for (const { name: party, at } of parties) {
      for (const id of ids) {
        if (id === at) continue;
        for (const [from, to, cut] of [
          [party, id, isCut(at, id)],
          [id, party, isCut(id, at)],
        ] as const) {
          if (!cut) continue;
          restores.push(links.cut(from, to));
          cuts.push(`${from}>${to}`);
        }
      }
    }
    log(`partition (${name}): ${[...new Set(cuts)].join(" ") || "nothing"}, for ${ms} ms`);
    await pause(ms);
    for (const restore of restores) restore();
  },
});

/** A random part of at least two replicas, neither empty nor complete. */
function side(ids: readonly string[], random: Random): Set<string> {
  const drawn = new Set(ids.filter(() => random.between(0, 1) === 0));
  return drawn.size === 0 || drawn.size === ids.length ? side(ids, random) : drawn;
}

export const isolateOne = partition("one isolated replica", ({ victim }) => {
  return (from, to) => (from === victim) !== (to === victim);
});

/** The victim and too few others for a quorum: a leader among them must step down. */
export const minorityAlone = partition("an isolated minority", ({ victim, cluster: { ids } }) => {
  const others = ids.filter((id) => id !== victim);
  const minority = new Set([victim, ...others.slice(0, ((ids.length - 1) >> 1) - 1)]);
  return (from, to) => minority.has(from) !== minority.has(to);
});

/** The victim and enough others for a quorum: a leader among them stays. */
export const majorityAlone = partition("an isolated majority", ({ victim, cluster: { ids } }) => {
  const others = ids.filter((id) => id !== victim);
  const majority = new Set([victim, ...others.slice(0, ids.length >> 1)]);
  return (from, to) => majority.has(from) !== majority.has(to);
});

export const randomHalves = partition("random halves", ({ cluster: { ids }, random }) => {
  const half = side(ids, random);
  return (from, to) => half.has(from) !== half.has(to);
});

/**
 * Every replica reaches a majority, but no two the same one. With three replicas this cuts nothing.
 */
export const ring = partition("a ring", ({ cluster: { ids } }) => {
  return (from, to) => {
    const apart = Math.abs(ids.indexOf(from) - ids.indexOf(to));
    return Math.min(apart, ids.length - apart) > 1;
  };
});

export const bridge = partition("halves with a bridge", ({ cluster: { ids }, random, victim }) => {
  const bank = side(
    ids.filter((id) => id !== victim),
    random,
  );
  return (a, b) => bank.has(a) !== bank.has(b) && a !== victim && b !== victim;
});

export const muteOne = partition("one replica only receives", ({ victim }) => {
  return (from) => from === victim;
});

export const deafenOne = partition("one replica only sends", ({ victim }) => {
  return (_, to) => to === victim;
});

export const oneLink = partition("one link", ({ victim, cluster: { ids }, random }) => {
  const others = ids.filter((id) => id !== victim);
  const other = others[random.between(0, others.length - 1)]!;
  return (from, to) => (from === victim && to === other) || (from === other && to === victim);
});

const partitions: readonly Fault[] = [
  isolateOne,
  minorityAlone,
  majorityAlone,
  randomHalves,
  ring,
  bridge,
  muteOne,
  deafenOne,
  oneLink,
];

/** The faults for a cluster of this size. Some are listed twice, to occur more often. */
export function faultsFor(replicas: number): readonly Fault[] {
  if (replicas === 1) return faultsOfOne;
  const possible = replicas > 3 ? partitions : partitions.filter((fault) => fault !== ring);
  return [...faultsOfOne, ...possible, slowOne, slowOne];
}

const faultsOfOne: readonly Fault[] = [
  killOne,
  killOne,
  killAll,
  killMajority,
  killEdge,
  stopOne,
  stopOne,
  lossyLinks,
  slowLinks,
  transferLeadership,
  replaceOne,
  replaceOne,
];
