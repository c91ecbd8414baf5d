/** Writes the records of a collection again, one page for each call, to migrate them and to complete new indexes. */
import {
  type CallOptions,
  hasCode,
  type QuorumKV,
  type QuorumKVError,
} from "../../client/index.ts";
import { badParameter, limitsOf } from "../options.ts";
import { anyJson, decode, encode } from "../schema.ts";
import { runAttempts } from "../transact.ts";
import { beginBuilding, continueBuilding } from "./index-states.ts";
import type { Layout } from "./layout.ts";
import { writeRecord } from "./write.ts";

export interface RewriteOptions<Input> extends CallOptions {
  /** Converts the stored JSON. It also gets records that have the new form already. */
  readonly change?: (old: unknown) => Input;
  /** Default 100. */
  readonly limit?: number | undefined;
  readonly cursor?: string | null | undefined;
}

export interface RewriteResult {
  /** These records are unchanged. A new index stays incomplete until a rewrite of all pages has no failure. */
  readonly failed: { readonly id: string; readonly error: QuorumKVError }[];
  /** Null after the last page. */
  readonly cursor: string | null;
}

/** The errors that concern a single record. */
const recordCodes = [
  "invalid_value",
  "invalid_record",
  "not_unique",
  "too_many_index_entries",
  "transaction_too_large",
  "bad_key",
  "bad_value",
] as const;

/** A Worker has six connections. */
const concurrency = 6;

export async function rewritePage<Input, Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  options: RewriteOptions<Input>,
): Promise<RewriteResult> {
  const limits = limitsOf("rewrite", options, "change", "limit", "cursor");
  const { change = (old) => old, limit = 100, cursor: given = null } = options;
  // A cursor carries the revision of the index states, and whether a record has failed so far.
  const [, begun, verdict, cursor] = /^(\d+):(ok|failed):(.+)$/.exec(given ?? "") ?? [];
  if (given !== null && begun === undefined) throw badParameter("the cursor is not one of rewrite");
  const revision = given === null ? await beginBuilding(kv, layout, limits) : Number(begun);
  const { prefix } = layout;
  const page = await kv.list({ prefix, limit, cursor, consistency: "linearizable", ...limits() });
  const failed: RewriteResult["failed"] = [];
  const rewrite = async ({ name: key }: { readonly name: string }): Promise<void> => {
    let id = key.slice(prefix.length);
    try {
      id = layout.idOf(key);
      await runAttempts(kv, limits, async (tx) => {
        const [old] = await tx.read([key, layout.statesKey]);
        if (!old) return;
        const changed = change(await decode(anyJson, key, old.value));
        const { value, text } = await encode(layout.schema, key, changed);
        const entries = await layout.entries(id, value);
        await writeRecord(tx, layout, { id, text, entries, expiry: old.expiry, isRewrite: true });
      });
    } catch (error) {
      if (!hasCode(error, ...recordCodes)) throw error;
      failed.push({ id, error });
    }
  };
  for (let i = 0; i < page.keys.length; i += concurrency)
    await Promise.all(page.keys.slice(i, i + concurrency).map(rewrite));
  const isOk = verdict !== "failed" && failed.length === 0;
  await continueBuilding(kv, layout, revision, isOk && page.list_complete, limits);
  const next = page.list_complete ? null : `${revision}:${isOk ? "ok" : "failed"}:${page.cursor}`;
  return { failed, cursor: next };
}
