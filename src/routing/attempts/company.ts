/** Tells a request whether its isolate runs other reads or writes for the same group, with which it could share its next call. */
import type { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { perGroup } from "../known/known-group.ts";
import { Running } from "../known/running.ts";

const executionsOf = perGroup(() => new Running());

/** Counts a read or write. Returns the function for its end. */
export const joinCompany = ({ known }: ReplicaGroupClient, deadline: Deadline): (() => void) =>
  executionsOf(known).add(deadline);

export const hasCompany = ({ known, canBatch }: ReplicaGroupClient, others = 1): boolean =>
  canBatch && executionsOf(known).exceeds(others);
