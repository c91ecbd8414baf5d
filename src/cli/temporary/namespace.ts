import { send } from "../../admin/call.ts";
import type { Connection } from "../../client/connection.ts";
import { QuorumKVError } from "../../client/error.ts";
import { nameVerification } from "../../protocol/limits.ts";
import type { Context } from "../context.ts";
import { withInterruption } from "./interruption.ts";

export interface TemporaryNamespaceOptions {
  /** Completed by the name in a message, such as "restoring the backup into". */
  readonly action: string;
  /** The namespace whose jurisdiction the data must stay in. */
  readonly like: string;
  /** The effect of a failed creation, such as "the backup was not verified". */
  readonly failure: string;
}

/**
 * Creates a namespace with a random name, and deletes it at the end, also after a failure or Ctrl-C. If that is
 * impossible, prints the command that deletes it.
 *
 * @param use must end soon after its signal aborts, and have no open writes then: they could create the namespace
 * again.
 */
export function withTemporaryNamespace<Result>(
  context: Context,
  { action, like, failure }: TemporaryNamespaceOptions,
  use: (namespace: string, signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const namespace = nameVerification(like);
  const onInterrupt = (): void => {
    const deletion = describeDeletion(context, namespace);
    void context.tell(
      `deleting the temporary namespace. If that is interrupted too, run: ${deletion}`,
    );
  };
  return withInterruption(onInterrupt, async (signal) => {
    await context.tell(`${action} the temporary namespace ${namespace}`);
    const problem = await create(context.connect(namespace));
    if (problem !== null) {
      // It may exist nevertheless.
      if (problem.outcome !== "not_applied") await remove(context, namespace);
      const message = `${failure}, since the temporary namespace ${namespace} could not be created: ${problem.message}`;
      throw new QuorumKVError(message, problem, problem.details);
    }
    try {
      signal.throwIfAborted();
      return await use(namespace, signal);
    } finally {
      await remove(context, namespace);
    }
  });
}

/** Returns the error if the namespace could not be created. */
async function create(connection: Connection): Promise<QuorumKVError | null> {
  try {
    await send(connection, "createNamespace", { json: {} });
    return null;
  } catch (error) {
    if (error instanceof QuorumKVError) return error;
    throw error;
  }
}

/** Longer than an election, and than the period of a rate limit that the command may have reached. */
const retryDeletionMs = 70_000;

/** Does not replace the error of a command that has failed. */
async function remove(context: Context, namespace: string): Promise<void> {
  const query = { confirm: namespace };
  try {
    await send(context.connect(namespace, retryDeletionMs), "deleteNamespace", { query });
  } catch (error) {
    if (error instanceof QuorumKVError && error.code === "namespace_not_found") return;
    await context.tell(
      `could not delete the temporary namespace: ${(error as Error).message}. Delete it later: ${describeDeletion(context, namespace)}`,
    );
  }
}

/** Returns the command that deletes the namespace. The token may be secret, and is left out. */
function describeDeletion({ url }: Context, namespace: string): string {
  const isPlain = /^[\w:/.[\]-]+$/.test(url);
  const quoted = isPlain ? url : `'${url.replaceAll("'", "'\\''")}'`;
  return `quorumkv --url ${quoted} ns delete ${namespace} --confirm ${namespace}`;
}
