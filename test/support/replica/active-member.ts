import type { ClientRequest, ClientResult } from "../../../src/protocol/client.ts";
import { leaderHint } from "../../../src/raft/follower/leader-contact.ts";
import type { Driver } from "../../../src/replica/driver.ts";
import { createUsageCounts } from "../../../src/replica/object/metering.ts";
import type { ReplicaRuntime } from "../../../src/replica/runtime.ts";
import { ActiveMember, type MemberHost } from "../../../src/replica/membership-state.ts";

/**
 * A member for batches of edges, which need little of its runtime but the driver and its storage id.
 *
 * @param host by default an instance that has booted.
 */
export function activeMember(driver: Driver, host: Partial<MemberHost> = {}): ActiveMember {
  const identity = { namespace: "test", id: driver.raft.config.id, members: [] };
  const storages = { all: [[identity.id, 1]] };
  const peers = { mayBeEvicted: () => true };
  const runtime = { identity, driver, storages, peers, examination: examinationOf(driver) };
  return memberOf(runtime as unknown as ReplicaRuntime, host);
}

/** Takes over without ejecting the leader, and even if it has just heard from it: the core must be safe either way. */
const examinationOf = (driver: Driver) => ({
  get unheardLeader() {
    return driver.raft.role === "follower" ? leaderHint(driver.raft) : null;
  },
  takeOver() {
    driver.wakeGroup();
    driver.takeOver();
  },
});

/** @param host by default an instance that has booted. */
export function memberOf(runtime: ReplicaRuntime, host: Partial<MemberHost> = {}): ActiveMember {
  return new ActiveMember(runtime, {
    mayWrite: () => true,
    boot: () => {},
    adoptAlarm: () => Promise.resolve(),
    hasActiveGroup: () => Promise.resolve(true),
    lastUsedId: () => null,
    counts: createUsageCounts(),
    assumedVoters: Infinity,
    wallMs: () => 0,
    ...host,
  });
}

/** @param beganMs when the event of the batch began, by the driver's clock. */
export async function executeBatch(
  driver: Driver,
  requests: readonly ClientRequest[],
  beganMs = 0,
): Promise<readonly ClientResult[]> {
  return (await activeMember(driver).execute({ version: 2, requests }, beganMs)).results;
}
