/**
 * Records the revision of a namespace's last restore or rebuild in the bucket, so that the next one begins above it even if
 * all replicas are lost before a backup. The record is the empty object `_revisions/shop/REVISION`.
 *
 * A bucket that is missing, failing or slow stops no recovery. The next backup then records the range.
 */
import { fileRevisionLimit } from "../../kv/epochs.ts";
import { logErrorOf } from "../../protocol/error-log.ts";
import { isVerification } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import { bucketOf, ignoreLock, listNames, retrying } from "./bucket.ts";
import type { Group } from "../../routing/group.ts";

/** The longest wait for the bucket, in ms. A request waits at most a quarter of its timeout. */
const maxWaitMs = 2000;

/** No namespace has this name. In the folder of removals.ts, the records would delay the first check of a token. */
const folderOf = (namespace: string): string => `_revisions/${namespace}/`;

/** Lists the recorded revisions of a namespace that a restore can pass. */
export async function listRecorded(bucket: R2Bucket, namespace: string): Promise<number[]> {
  const names = (await Array.fromAsync(listNames(bucket, folderOf(namespace)))).flat();
  return names.map(Number).filter((each) => Number.isInteger(each) && each < fileRevisionLimit);
}

/** Returns the highest recorded revision; 0 without one, or if the bucket does not respond in time. */
export async function readRecorded(group: Group, timeoutMs: number): Promise<number> {
  const recorded = await tryBucket(group, timeoutMs, (bucket) =>
    listRecorded(bucket, group.namespace),
  );
  return Math.max(0, ...(recorded ?? []));
}

/** Records the revision of a completed restore or rebuild, and deletes the lower records. Never fails. */
export async function recordJump(group: Group, revision: number, timeoutMs: number): Promise<void> {
  const folder = folderOf(group.namespace);
  await tryBucket(group, timeoutMs, async (bucket) => {
    await retrying(() => bucket.put(folder + revision, "")).catch(ignoreLock);
    const lower = (await listRecorded(bucket, group.namespace)).filter((each) => each < revision);
    // A call deletes at most 1,000 objects.
    const keys = lower.slice(0, 1000).map((each) => folder + each);
    if (keys.length > 0) await retrying(() => bucket.delete(keys)).catch(ignoreLock);
  });
}

/** Returns null if the work fails or is slow. It then continues in the background. */
async function tryBucket<Result>(
  { env, namespace, request }: Group,
  timeoutMs: number,
  work: (bucket: R2Bucket) => Promise<Result>,
): Promise<Result | null> {
  const bucket = bucketOf(env, namespace);
  if (bucket === null || isVerification(namespace)) return null;
  const working = work(bucket).catch(logErrorOf("a call for the recorded revision"));
  request.waitUntil(working);
  return new Deadline(Math.min(maxWaitMs, timeoutMs / 4)).limit(working).catch(() => null);
}
