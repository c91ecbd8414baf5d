/**
 * Names a namespace that does not exist. The store reads such a namespace as an empty one, so a mistyped name would look
 * like a missing key.
 */
import { send } from "../../admin/call.ts";
import { hasCode, QuorumKVError } from "../../client/error.ts";
import type { Context } from "../context.ts";
import { exitCodes, Failure, namespaceOf } from "../failure.ts";

const describeMissing = (namespace: string): string =>
  `the namespace ${namespace} does not exist; \`quorumkv ns list\` lists the namespaces`;

/** Warns if the responses so far have shown that the namespace does not exist. Returns true in that case. */
export async function warnIfNamespaceMissing(context: Context): Promise<boolean> {
  const { namespace, presence } = context;
  if (presence.exists(namespace) !== false) return false;
  await warnOfMissing(context, namespace);
  return true;
}

/** For a command whose empty result would look like good news. Call it after a read. */
export function failIfNamespaceMissing({ namespace, presence }: Context): void {
  if (presence.exists(namespace) !== false) return;
  throw new Failure("namespace_not_found", exitCodes.notFound, describeMissing(namespace));
}

export const warnOfMissing = (context: Context, namespace: string): Promise<void> =>
  context.tell(`warning: ${describeMissing(namespace)}`);

/** Call it after a write. A write to a mistyped name creates that namespace, and succeeds. */
export async function noteIfFirstWrite(context: Context): Promise<void> {
  const { namespace, presence } = context;
  if (presence.lastRevision !== "1" || namespace === "default") return;
  await noteFirstWrite(context);
}

export const noteFirstWrite = (context: Context): Promise<void> =>
  context.tell(`this was the first write to the namespace ${context.namespace}`);

/** The errors that a missing namespace causes. */
const symptoms: ReadonlySet<string> = new Set([
  "key_not_found",
  "lease_not_found",
  "precondition_failed",
  "compacted",
  "future_revision",
]);

/** Returns an error that names the namespace, if its absence is the cause. The code and the exit code stay the same. */
export async function blameMissingNamespace(context: Context, error: unknown): Promise<unknown> {
  const isKnown = error instanceof Failure || error instanceof QuorumKVError;
  if (!isKnown || !symptoms.has(error.code)) return error;
  const namespace = namespaceOf(error) ?? context.namespace;
  if (!(await isMissing(context, namespace, error))) return error;
  const hasExisted = context.presence.exists(namespace) === true;
  const message = hasExisted
    ? `the namespace ${namespace} was deleted`
    : describeMissing(namespace);
  return error instanceof Failure
    ? new Failure(error.code, error.exitCode, message)
    : new QuorumKVError(message, error, error.details);
}

async function isMissing(context: Context, namespace: string, error: Error): Promise<boolean> {
  if (context.presence.exists(namespace) === false) return true;
  // Errors about a revision do not name the replica that has responded.
  return hasCode(error, "compacted", "future_revision") && askIfMissing(context, namespace);
}

/** Asks the store with one short request. Returns false if the store does not say, as in an outage or without permission. */
export function askIfMissing(context: Context, namespace: string): Promise<boolean> {
  return send(context.connect(namespace, 0), "getNamespace", { query: { timeout: "2s" } }).then(
    async (response) => {
      await response.body?.cancel();
      return false;
    },
    (refusal: unknown) => hasCode(refusal, "namespace_not_found"),
  );
}
