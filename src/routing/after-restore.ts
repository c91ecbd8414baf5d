/**
 * Handles the retry of a write whose first attempt was before a restore (kv/dedup/restored-data.ts).
 *
 * For an `Idempotency-Key`, the replicas themselves apply a lost write again. For a request id they only
 * report the loss, because they cannot tell a retry from a delayed attempt whose client has long had
 * its response. The edge then sends the write under a derived id, which each further retry derives too.
 */
import { Problem } from "../base/problem.ts";
import type { FinalResult } from "../base/result.ts";

/**
 * Returns the write to send instead if the restored keys lack the first attempt; null if the result stands.
 *
 * @throws Problem if the replicas cannot tell whether the restored keys contain the first attempt.
 */
export function retryAfterRestore<Write extends { readonly requestId?: string }>(
  draft: Write,
  result: FinalResult,
): Write | null {
  if (!("afterRestore" in result) || "cause" in result) return null;
  // Without an id of the client, the first attempt belongs to this request, which overlaps the restore.
  if (result.type !== "reused" && draft.requestId === undefined) return null;
  if (result.afterRestore === "lost") return { ...draft, requestId: `${draft.requestId}+` };
  throw new Problem(
    "retry_after_restore",
    "this write was applied earlier, but the namespace was restored since, and the store cannot tell whether the restored data contains it: " +
      "read the keys, and if the write is missing, send it with a new Idempotency-Key or KV-Request-Id",
    { outcome: "unknown" },
  );
}
