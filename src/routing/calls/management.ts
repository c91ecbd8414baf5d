/** The calls that create and change a group. `replicaPaths` describes what each one does. */
import type { CheckProgress, CheckRequest } from "../../protocol/check.ts";
import type { ErasureProgress, ErasureRequest } from "../../protocol/erasure.ts";
import type * as messages from "../../protocol/management.ts";
import { clientProtocolVersion as version } from "../../protocol/management.ts";
import { replicaPaths } from "../../protocol/replica-call.ts";
import type { SummaryResult } from "../../protocol/salvage.ts";
import type { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "./client.ts";
import { callForStatus } from "./status.ts";
import { send } from "./transport.ts";

/** The request and the result of each call. */
export interface ManagementCalls {
  bootstrap: [messages.BootstrapRequest, messages.BootstrapResult];
  check: [CheckRequest, CheckProgress];
  erase: [ErasureRequest, ErasureProgress];
  forget: [messages.ForgetRequest, unknown];
  members: [messages.MembershipChangeRequest, messages.MembershipChangeResult];
  rebuild: [messages.RebuildRequest, messages.RebuildResult];
  retire: [messages.RetireRequest, messages.StatusResult];
  salvage: [object, SummaryResult];
  transfer: [messages.LeadershipTransferRequest, messages.LeadershipTransferResult];
}

/** @param via another member that passes the call on. */
export function manage<Name extends keyof ManagementCalls>(
  group: ReplicaGroupClient,
  id: string,
  name: Name,
  request: Omit<ManagementCalls[Name][0], "version">,
  deadline: Deadline,
  via?: string,
): Promise<ManagementCalls[Name][1]> {
  const call = { id, path: replicaPaths[name], deadline, body: { version, ...request }, via };
  return name === "retire" ? callForStatus(group, call) : send(group, call);
}
