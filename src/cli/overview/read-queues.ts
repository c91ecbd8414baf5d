/** `queue list --all`: reads the queues of all namespaces. */
import { isRetryable } from "../../client/error.ts";
import {
  type FoundQueues,
  findQueues,
  isEmpty,
  readQueues,
} from "../../structures/queue/discover.ts";
import type { Context } from "../context.ts";
import { describeError } from "../failure.ts";
import { listForAll } from "./read-status.ts";
import { WorkList } from "./work-list.ts";

export interface QueuesOfNamespace extends FoundQueues {
  readonly namespace: string;
  /** The reason why the namespace could not be read. */
  readonly error?: string;
}

const parallel = 8;

/** @param names the queues to read; without any, they are searched. */
export async function readNamespace(
  context: Context,
  namespace: string,
  names: readonly string[],
): Promise<FoundQueues> {
  const kv = context.open(namespace);
  if (names.length === 0) return findQueues(kv, context.allowedPrefixes);
  return { queues: await readQueues(kv, names), complete: true };
}

/** Returns a result for each namespace, in the order of their names, without the empty queues. */
export async function readAllNamespaces(
  context: Context,
  prefix: string | undefined,
  names: readonly string[],
): Promise<QueuesOfNamespace[]> {
  const all = (await listForAll(context, prefix)).map(({ name }) => name);
  const unread = { queues: [], complete: false, error: "left out, since the store keeps failing" };
  const results: QueuesOfNamespace[] = all.map((namespace) => Object.assign({ namespace }, unread));
  const list = new WorkList(context, [...all.entries()]);
  await list.each(parallel, async ([i, namespace]) => {
    let isOutage = false;
    try {
      const { queues, complete } = await readNamespace(context, namespace, names);
      results[i] = { namespace, queues: queues.filter((each) => !isEmpty(each)), complete };
    } catch (error) {
      results[i] = { ...unread, namespace, error: describeError(error).message };
      isOutage = isRetryable(error);
    }
    await list.finish(null, isOutage);
  });
  return results;
}
