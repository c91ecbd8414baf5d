import type { Deadline } from "../../base/deadline.ts";
import { asFirstAttempt, asNewWrite, hasFloor, type RetryFields } from "../request/retry.ts";
import type { ReplicaGroupClient } from "../../routing/calls/client.ts";
import { execute } from "../../routing/execute.ts";

/**
 * Checks the floor of a request with a write that changes nothing, for a step that cannot carry that floor itself.
 *
 * @throws Problem `bad_time_floor` if the floor has expired. No attempt of the request can take effect any more.
 */
export async function checkFloor(
  group: ReplicaGroupClient,
  retry: RetryFields,
  deadline: Deadline,
): Promise<void> {
  if (!hasFloor(retry)) return;
  const floors = asNewWrite(asFirstAttempt(retry));
  await execute(
    group,
    { type: "transaction", if: [], then: [], else: [], ...floors },
    { deadline },
  );
}
