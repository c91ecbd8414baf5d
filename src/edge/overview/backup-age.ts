import { isVerification, systemNamespace } from "../../protocol/limits.ts";
import type { Attention } from "../../protocol/store-status.ts";
import { bucketOf } from "../backups/bucket.ts";
import { type CoveredRange, isCovered, isRecent } from "../backups/coverage.ts";
import { bucketsOf } from "../env.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { statusTimeoutMs } from "../../base/statuses.ts";
import { fetchLastBackup, ofPresentLife } from "../metrics/last-backup.ts";
import type { RegistryEntry } from "../namespaces/registry/entries.ts";
import { type ReplicasState, statusesIn } from "../metrics/attention.ts";

/** Reports changes that have waited too long for a backup. Lists the bucket only if the schedule has not covered the namespace. */
export async function checkBackupAge(
  env: EdgeBindings,
  { namespace, createdMs }: Pick<RegistryEntry, "namespace" | "createdMs">,
  state: ReplicasState,
  covered: readonly CoveredRange[],
): Promise<readonly Attention[]> {
  const needsBackups =
    bucketsOf(env).length > 0 && namespace !== systemNamespace && !isVerification(namespace);
  if (!needsBackups || state.exists === false) return [];
  if (isRecent(createdMs ?? 0) || isCovered(covered, namespace)) return [];
  if (bucketOf(env, namespace) === null)
    return [{ reason: "old_backup", detail: "the store has no bucket for its jurisdiction" }];
  const found = await fetchLastBackup(env, namespace, statusTimeoutMs);
  if (found === null)
    return [{ reason: "unknown", detail: "the bucket for backups does not respond" }];
  const backup = ofPresentLife(found, state);
  // A backup from before the creation is of a deleted namespace. Ids have whole seconds.
  if (backup.createdMs === 0 || backup.createdMs + 1000 < (createdMs ?? 0))
    return [{ reason: "old_backup", detail: "the namespace has no backup" }];
  const hasChanged = statusesIn(state).some(({ revision }) => revision > backup.revision);
  if (!hasChanged || isRecent(backup.createdMs)) return [];
  const day = new Date(backup.createdMs).toISOString().slice(0, 10);
  const detail = `the namespace has changed since its newest backup, of ${day}`;
  return [{ reason: "old_backup", detail }];
}
