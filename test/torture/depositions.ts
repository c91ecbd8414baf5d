import type { LiveReplicaStatus, TortureCluster } from "./cluster.ts";
import type { Fault, Scene } from "./faults.ts";
import { pause } from "./pause.ts";

/** The time in which a leader must appear, and a successor must lead and write. */
const electionMs = 8000;
/** The time in which the group must become quiescent. Meanwhile there are no requests. */
const quiescenceMs = 2000;
/** Longer than a heartbeat interval, in which an active leader sends messages. */
const silenceMs = 250;
/** The time for which clients read at the deposed leader. */
const readMs = 1000;

/**
 * Elects a successor of the leader, of which the leader hears nothing. Then clients read from the
 * deposed leader: only the confirmation by other voters keeps these reads from being stale.
 */
const deposition = (
  name: string,
  prepare: (scene: Scene) => Promise<LiveReplicaStatus | null>,
  { isStopped }: { readonly isStopped: boolean },
): Fault => ({
  name: `deposing ${name}`,
  isAlone: true,
  async strike(scene) {
    const { cluster, gate, random, log } = scene;
    const { readersEdge } = cluster;
    const edges = [...cluster.edges.keys()];
    let restore = (): void => {};
    await eventually(electionMs, async () => (await cluster.leader()) !== null);
    // Reads could show the leader too early that it is alone.
    const isDeposed = await gate.closeDuring([readersEdge], async () => {
      const leader = await gate.closeDuring(edges, async () => {
        const prepared = await prepare(scene);
        if (prepared === null) return null;
        const canAskOthers = random.between(0, 1) === 0;
        restore = cutOff(cluster, prepared.id, canAskOthers);
        const reached = canAskOthers ? "all replicas" : "no other replica";
        log(
          `only edge ${readersEdge}, which reaches ${reached}, reaches ${name}, replica ${prepared.id}`,
        );
        return prepared;
      });
      if (leader === null) return false;
      const home = cluster.replicas.get(cluster.homeOf(leader.id))!;
      if (isStopped) home.stop();
      const hasSuccessor = await eventually(electionMs, async () => {
        const successor = await cluster.leader();
        return (
          successor !== null &&
          successor.term > leader.term &&
          successor.revision >= leader.revision + 10
        );
      });
      if (isStopped) home.resume();
      return hasSuccessor;
    });
    if (isDeposed) await pause(readMs);
    restore();
  },
});

/** Leaves the replica only its links with the readers' edge. */
function cutOff(cluster: TortureCluster, id: string, canAskOthers: boolean): () => void {
  const { ids, links, edges, readersEdge } = cluster;
  const home = cluster.homeOf(id);
  const others = ids.filter((other) => other !== home);
  const restores = [
    // A closed connection would show the leader that it is alone.
    ...others.flatMap((other) => [links.cut(home, other, true), links.cut(other, home, true)]),
    ...(canAskOthers ? [] : others.map((other) => links.cut(readersEdge, other))),
    ...[...edges.keys()]
      .filter((edge) => edge !== readersEdge)
      .map((edge) => links.cut(edge, home)),
  ];
  return () => {
    for (const restore of restores) restore();
  };
}

async function eventually(ms: number, condition: () => Promise<boolean>): Promise<boolean> {
  const endMs = Date.now() + ms;
  while (Date.now() < endMs) {
    if (await condition()) return true;
    await pause(50);
  }
  return false;
}

/** Resolves to the leader once it sends no more heartbeats. */
async function quiescentLeader({ cluster }: Scene): Promise<LiveReplicaStatus | null> {
  let leader = await cluster.leader();
  const isQuiescent = await eventually(quiescenceMs, async () => {
    const before = leader;
    await pause(silenceMs);
    leader = await cluster.leader();
    const sent = leader?.counts?.peerRequests;
    return sent !== undefined && sent === before?.counts?.peerRequests;
  });
  return isQuiescent ? leader : null;
}

export const depositions: readonly Fault[] = [
  // It has no timers, so it only steps down once it must confirm a read itself.
  deposition("a quiescent leader", quiescentLeader, { isStopped: false }),
  // When it continues, it leads until its next quorum check.
  deposition("a stopped leader", ({ cluster }) => cluster.leader(), { isStopped: true }),
];
