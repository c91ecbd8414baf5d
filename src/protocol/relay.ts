import type { clientProtocolVersion } from "./management.ts";
import { type ReplicaPath, replicaPaths } from "./replica-call.ts";

/** The calls that an edge can send to a member through another replica. */
export const relayablePaths = [
  replicaPaths.check,
  replicaPaths.client,
  replicaPaths.erase,
  replicaPaths.members,
  replicaPaths.checkLeader,
  replicaPaths.status,
  replicaPaths.transfer,
] as const;

type RelayablePath = (typeof relayablePaths)[number];

export const isRelayable = (path: ReplicaPath): path is RelayablePath =>
  relayablePaths.includes(path as RelayablePath);

/** Asks a replica to pass a call on to a member that the edge cannot reach. */
export interface RelayRequest {
  readonly version: typeof clientProtocolVersion;
  readonly to: string;
  readonly path: RelayablePath;
  readonly body?: Uint8Array<ArrayBuffer>;
  readonly timeoutMs: number;
}

/** The status with which a relay refuses a call that it has not passed on. */
export const relayBusyStatus = 429;
