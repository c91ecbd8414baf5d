/**
 * Deletes the files of backups that have failed. They can hold values that were erased since, and no list shows them.
 *
 * - A writer that knows of its failure deletes its files at once.
 * - A Worker can be killed, and a client can stop asking for the next part. Such a backup counts as abandoned after a
 *   day. Each cron event deletes those, and so does each backup on request.
 * - A store may have no cron trigger, and no further request may come. So a backup on request also sets the alarm of the
 *   namespace's writer object (jurisdiction.ts), which outlives a deletion of the namespace.
 */
import { logError, logErrorOf } from "../../protocol/error-log.ts";
import { reportsSubrequestLimit } from "../../protocol/platform-errors.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { Problem } from "../../base/problem.ts";
import { bucketOf } from "./bucket.ts";
import { type Catalog, deleteBackup, readCatalog } from "./catalog.ts";

/** No backup takes this long, so one that is older and incomplete is abandoned. */
const maxBackupMs = 24 * 3_600_000;

/** The further hour lets one alarm also find the later attempts of a request. */
const alarmDelayMs = maxBackupMs + 3_600_000;

/** Deletes the abandoned backups of a catalog. Returns true if it has younger incomplete ones, which may still be running. */
export async function deleteAbandoned(
  bucket: R2Bucket,
  namespace: string,
  { incomplete }: Catalog,
): Promise<boolean> {
  const abandoned = incomplete.filter(({ createdMs }) => createdMs < Date.now() - maxBackupMs);
  for (const { id } of abandoned) await deleteBackup(bucket, namespace, id);
  return abandoned.length < incomplete.length;
}

/** Runs `deleteFiles` if the error of a backup proves that nothing writes it any more, and that it has no manifest. Never throws. */
export async function cleanUpAfter(
  error: unknown,
  deleteFiles: () => Promise<void>,
): Promise<void> {
  const hasEnded = error instanceof Problem && error.outcome === "not_applied";
  if (hasEnded && !reportsSubrequestLimit(error))
    await deleteFiles().catch(logErrorOf("the cleanup of a backup"));
}

type AlarmStorage = Pick<DurableObjectStorage, "setAlarm">;

export const setCleanupAlarm = (storage: AlarmStorage): Promise<void> =>
  storage.setAlarm(Date.now() + alarmDelayMs);

/** Handles the alarm of a writer object, and sets it again while files may be left. */
export async function handleCleanupAlarm(
  env: EdgeBindings,
  namespace: string,
  storage: AlarmStorage,
): Promise<void> {
  const bucket = bucketOf(env, namespace);
  if (bucket === null) return;
  try {
    if (!(await deleteAbandoned(bucket, namespace, await readCatalog(bucket, namespace)))) return;
  } catch (error) {
    // The platform would retry for only a few minutes.
    logError("the cleanup of a backup", error);
  }
  await setCleanupAlarm(storage);
}
