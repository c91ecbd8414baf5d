import type { Connection } from "../../client/connection.ts";
import { QuorumKVError } from "../../client/error.ts";
import { toAsciiJson } from "../../client/json.ts";
import { createId } from "../../client/request.ts";
import type { ProblemFields } from "../../protocol/problem.ts";
import { type RequestOptions, send } from "../call.ts";
import { fitsInTransaction } from "./batches.ts";
import type { Step } from "./plan.ts";

/** The result of a write. Unless it is `written`, nothing was changed. */
export type WriteResult =
  | { readonly type: "written" }
  /** The keys of these steps are not in the state that the steps expect, or are held locks. */
  | { readonly type: "mismatch"; readonly steps: readonly Step[] }
  | { readonly type: "leaseEnded"; readonly lease: string };

/**
 * Executes the steps of one batch atomically, if each key is still in the state that its step expects.
 *
 * @param values the earlier values, by key.
 */
export async function writeSteps(
  connection: Connection,
  steps: readonly Step[],
  values: ReadonlyMap<string, Uint8Array>,
): Promise<WriteResult> {
  const first = steps[0]!;
  // The key makes retries safe.
  const once = { headers: { "Idempotency-Key": createId() }, isIdempotent: true };
  try {
    if (fitsInTransaction(first)) {
      await send(connection, "transact", { ...once, json: toTransaction(steps, values) });
    } else {
      const put = toPut(first, values.get(first.name)!);
      const headers = { ...put.headers, ...once.headers };
      await send(connection, "putKey", { ...put, ...once, headers, key: first.name });
    }
    return { type: "written" };
  } catch (error) {
    if (!(error instanceof QuorumKVError)) throw error;
    // The errors of a PUT have no positions.
    const { failed = [0], operation = 0 } = error.details as ProblemFields;
    if (error.code === "precondition_failed") {
      return { type: "mismatch", steps: failed.map((i) => steps[i]!) };
    }
    if (error.code === "key_locked") return { type: "mismatch", steps: [steps[operation]!] };
    const lease = steps[operation]?.earlier?.lease ?? null;
    if (error.code === "lease_not_found" && lease !== null) return { type: "leaseEnded", lease };
    throw error;
  }
}

function toTransaction(steps: readonly Step[], values: ReadonlyMap<string, Uint8Array>): object {
  const conditions = steps.map(({ name, current }) => ({
    key: name,
    revision: current?.revision ?? 0,
  }));
  const operations = steps.map(({ name, earlier }) =>
    earlier === null
      ? { op: "delete", key: name }
      : {
          op: "put",
          key: name,
          value_b64: values.get(name)!.toBase64(),
          content_type: earlier.content_type,
          metadata: earlier.metadata ?? undefined,
          expires: earlier.expires,
          lease: earlier.lease,
        },
  );
  return { if: conditions, then: operations };
}

function toPut({ earlier, current }: Step, value: Uint8Array): RequestOptions {
  const { content_type: contentType, metadata, expires, lease } = earlier!;
  return {
    query: { expires, lease },
    headers: {
      ...(current === null ? { "If-None-Match": "*" } : { "If-Match": `"${current.revision}"` }),
      "Content-Type": contentType ?? undefined,
      "KV-Metadata": metadata === null ? undefined : toAsciiJson(metadata),
    },
    body: value,
  };
}
