/** Keeps the calls that have asked for a view. Hedged and late calls can each open one, and the unused ones must be closed. */
import type { ClientBatchResult } from "../../../protocol/client.ts";
import type { ReplicaGroupClient } from "./client.ts";

type ViewCall = Promise<ClientBatchResult>;

const calls = new WeakMap<ReplicaGroupClient, readonly ViewCall[]>();

export function noteViewCall(group: ReplicaGroupClient, call: ViewCall): void {
  calls.set(group, [...(calls.get(group) ?? []), call]);
}

/** Returns the calls since the last use of this function. */
export function takeViewCalls(group: ReplicaGroupClient): readonly ViewCall[] {
  const taken = calls.get(group) ?? [];
  calls.delete(group);
  return taken;
}
