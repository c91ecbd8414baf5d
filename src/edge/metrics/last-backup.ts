import { ExpectedError, logError } from "../../protocol/error-log.ts";
import { systemNamespace } from "../../protocol/limits.ts";
import { bucketOf } from "../backups/bucket.ts";
import { latestBackup } from "../backups/catalog.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import type { LastBackup, NamespaceState } from "./state.ts";

/** The time for which an isolate remembers a backup, in ms. Listing a bucket costs as much as 15 scrapes. */
const validMs = 5 * 60_000;

/** Clients can name any number of namespaces that do not exist. */
const maxKnown = 1000;

interface KnownBackup {
  readonly atMs: number;
  readonly backup: LastBackup;
}

/** By bucket and namespace. */
const isolateBackups = new WeakMap<R2Bucket, Map<string, KnownBackup>>();

/**
 * Returns the newest backup of a namespace, as it was at most five minutes ago; null if the store makes no
 * backups of it, or the bucket does not respond in time.
 */
export async function fetchLastBackup(
  env: EdgeBindings,
  namespace: string,
  timeoutMs: number,
): Promise<LastBackup | null> {
  const bucket = bucketOf(env, namespace);
  if (bucket === null || namespace === systemNamespace) return null;
  const known = isolateBackups.getOrInsertComputed(bucket, () => new Map());
  const recent = known.get(namespace);
  if (recent !== undefined && Date.now() - recent.atMs < validMs) return recent.backup;
  const listing = latestBackup(env, namespace).then((found) => {
    const backup = { createdMs: found?.createdMs ?? 0, revision: found?.revision ?? 0 };
    // A Map keeps the order of insertion, so this makes the entry the newest.
    known.delete(namespace);
    known.set(namespace, { atMs: Date.now(), backup });
    if (known.size > maxKnown) known.delete(known.keys().next().value!);
    return backup;
  });
  return withTimeout(listing, timeoutMs).catch((error: unknown) => {
    logError("the search for the last backup", error);
    return recent?.backup ?? null;
  });
}

/**
 * Returns the values before the first backup if a backup is of an earlier namespace of the same name. The revisions
 * of a store that was lost begin anew.
 */
export function ofPresentLife(
  backup: LastBackup,
  { replicas }: Pick<NamespaceState, "replicas">,
): LastBackup {
  const revisions = replicas.flatMap(({ status }) => (status === null ? [] : [status.revision]));
  const isFormer =
    (revisions.length > 0 && backup.revision > Math.max(...revisions)) ||
    replicas.some(({ status }) => backup.revision < (status?.deletedAt ?? 0));
  return isFormer ? { createdMs: 0, revision: 0 } : backup;
}

async function withTimeout<Result>(work: Promise<Result>, ms: number): Promise<Result> {
  const { promise, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(() => reject(new ExpectedError("no response in time")), ms);
  return Promise.race([work, promise]).finally(() => clearTimeout(timer));
}
