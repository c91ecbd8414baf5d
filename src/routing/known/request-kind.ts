import type { AcceptedState } from "../../protocol/client.ts";
import { maxTimeoutMs } from "../../protocol/limits.ts";
import { isWrite, type RequestDraft } from "../../base/draft.ts";

/**
 * A batch has requests of one kind, so that none waits for a round trip that only the others need. A `bounded` read needs a
 * recent state. A `near` read accepts one so old that the nearest replica can serve it during an election.
 */
export type RequestKind = "write" | "read" | "bounded" | "near";

export function kindOf(draft: RequestDraft, accepts: AcceptedState | undefined): RequestKind {
  if (isWrite(draft)) return "write";
  if (accepts === undefined) return "read";
  return (accepts.maxStalenessMs ?? Infinity) > maxTimeoutMs ? "near" : "bounded";
}
