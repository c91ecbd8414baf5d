import { electionMinMs, type LiveReplicaStatus, type TortureCluster } from "./cluster.ts";
import { call } from "./http.ts";
import type { ClusterHealth } from "./stall-check.ts";

/** A vote or an append passes the proxy and two processes. With slower ones, elections can fail for ever. */
const maxProbeMs = electionMinMs / 4;

/** Observes the processes of a cluster directly, past its faulty links. */
export const healthOf = (cluster: TortureCluster): ClusterHealth => ({
  // The probe reaches no replica, so one that hangs in a working process is not mistaken for a slow machine.
  async isResponsive(down) {
    const processes = [...cluster.replicas, ...cluster.edges].filter(([name]) => name !== down);
    const startMs = performance.now();
    const probes = await Promise.allSettled(
      processes.map(([, { url }]) => call({ method: "GET", url: `${url}/livez`, timeoutMs: 1000 })),
    );
    const isInTime = performance.now() - startMs <= maxProbeMs;
    return isInTime && probes.every(({ status }) => status === "fulfilled");
  },

  // The replacement of members can leave two voters, or two in one process.
  async hasMajorityWithout(down) {
    const statuses = (await cluster.statuses()).filter((status) => status !== null);
    const isMajority = (voters: readonly string[]): boolean =>
      voters.filter((id) => cluster.homeOf(id) !== down).length > voters.length / 2;
    return statuses.length > 0 && statuses.flatMap(voterSetsOf).every(isMajority);
  },

  async describe() {
    const statuses = await cluster.statuses();
    return statuses.map((each) => (each === null ? "no response" : summarise(each))).join("; ");
  },
});

/** The sets of voters of which each needs a majority: two during a joint configuration. */
function voterSetsOf({ members, outgoing = [] }: LiveReplicaStatus): (readonly string[])[] {
  const voters = members.filter(({ role }) => role === "voter").map(({ id }) => id);
  return outgoing.length === 0 ? [voters] : [voters, outgoing];
}

function summarise(status: LiveReplicaStatus): string {
  const { id, role, term, leader, commitIndex, lastLogIndex } = status;
  const voters = voterSetsOf(status).map((ids) => ids.join(","));
  return `${id} ${role}, term ${term}, leader ${leader}, committed ${commitIndex} of ${lastLogIndex}, voters ${voters.join(" and ")}`;
}
