/**
 * Keeps revocations and deletions in the bucket, so that they outlast the loss of the registry. Each is an empty object:
 *
 *     _quorumkv/token/ID/MS       a revoked token, which expires at this Unix time in ms
 *     _quorumkv/owner/shop/MS     the tokens for `shop` that were created up to this time are revoked
 *     _quorumkv/deleted/shop/MS   `shop` did not exist at this time, so a later backup belongs to its next owner
 *
 * The highest time of a subject counts. So no object is overwritten, which a bucket lock would refuse. The registry
 * decides first: a request writes the object in the background, and the cron trigger adds those that are missing.
 */
import pMap from "p-map";
import { logError, logErrorOf } from "../../protocol/error-log.ts";
import { internalTimeoutMs, isVerification, systemNamespace } from "../../protocol/limits.ts";
import { readRevocationTimes, revoke } from "../access/revoked-list.ts";
import { Deadline } from "../../base/deadline.ts";
import { bucketsOf } from "../env.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import {
  revocationsCheckedKey,
  revocationsRestoredKey,
  revokedMsOf,
} from "../../base/registry-keys.ts";
import { revokeAll, updateDeletion } from "../namespaces/registry/deletions.ts";
import { readName } from "../namespaces/registry/records.ts";
import { readNote, saveNote } from "../namespaces/registry/requests.ts";
import { bucketOf, ignoreLock, listNames, retrying } from "./bucket.ts";
import type { Group } from "../../routing/group.ts";

type Kind = "token" | "owner" | "deleted";

/** The highest time of each subject. */
type Times = Readonly<Record<Kind, Map<string, number>>>;

interface Removals extends Times {
  /** Each object, also those that a later one has superseded. */
  readonly objects: { bucket: R2Bucket; kind: Kind; subject: string; ms: number }[];
}

/** No namespace has this name, so each release skips the folder when it looks for backups. */
const folder = `${systemNamespace}/`;

const keyOf = (kind: Kind, subject: string, ms: number): string =>
  `${folder}${kind}/${subject}/${ms}`;

const parallel = { concurrency: 6 };

const bucketFor = (env: EdgeBindings, kind: Kind, subject: string): R2Bucket | null =>
  kind === "token" ? (bucketsOf(env)[0] ?? null) : bucketOf(env, subject);

async function keep(env: EdgeBindings, kind: Kind, subject: string, ms: number): Promise<void> {
  const bucket = bucketFor(env, kind, subject);
  if (bucket === null || (kind !== "token" && isVerification(subject))) return;
  await retrying(() => bucket.put(keyOf(kind, subject, ms), "")).catch(ignoreLock);
}

export async function readRemovals(env: EdgeBindings): Promise<Removals> {
  const removals: Removals = {
    token: new Map(),
    owner: new Map(),
    deleted: new Map(),
    objects: [],
  };
  for (const bucket of bucketsOf(env))
    for await (const names of listNames(bucket, folder))
      for (const name of names) {
        const match = /^(token|owner|deleted)\/(.+)\/(\d+)$/.exec(name);
        if (match === null) continue;
        const [kind, subject, ms] = [match[1] as Kind, match[2]!, Number(match[3])];
        removals[kind].set(subject, Math.max(removals[kind].get(subject) ?? 0, ms));
        removals.objects.push({ bucket, kind, subject, ms });
      }
  return removals;
}

const inBackground = ({ request }: Group, keeping: Promise<void>): void =>
  request.waitUntil(
    keeping.catch(logErrorOf("the copy of a revocation or deletion to the bucket")),
  );

/** Copies the revocation of a token to the bucket, in the background. */
export const keepRevocation = (registry: Group, id: string, expiresMs: number): void =>
  inBackground(registry, keep(registry.env, "token", id, expiresMs));

/** Copies the registry's record of a deletion to the bucket, in the background. A failed or late request so copies nothing wrong. */
export function keepDeletion(registry: Group, namespace: string): void {
  const [{ env }, nowMs] = [registry, Date.now()];
  if (bucketOf(env, namespace) === null) return;
  const copy = async (): Promise<void> => {
    const deadline = new Deadline(internalTimeoutMs);
    const { entry, record, deletion } = await readName(registry, namespace, deadline);
    const revokedMs = deletion && revokedMsOf(deletion.value, 0);
    if (revokedMs) await keep(env, "owner", namespace, revokedMs);
    if (entry === null && record !== null) await keep(env, "deleted", namespace, nowMs);
  };
  inBackground(registry, copy());
}

/** Returns the subjects whose time is higher in `source`. */
const newerIn = (
  source: ReadonlyMap<string, number>,
  target: ReadonlyMap<string, number>,
  afterMs = 0,
): [string, number][] =>
  [...source].filter(([subject, ms]) => ms > Math.max(afterMs, target.get(subject) ?? 0));

/** Adds the revocations that only the bucket has to the registry. Returns what both had before. */
async function adopt(
  registry: Group,
  reading: Promise<Removals> = readRemovals(registry.env),
): Promise<[Removals, Omit<Times, "deleted">]> {
  const [kept, known] = await Promise.all([reading, readRevocationTimes(registry)]);
  const tokens = newerIn(kept.token, known.token, Date.now());
  await pMap(tokens, ([id, ms]) => revoke(registry, id, ms), parallel);
  const revokeOwner = ([name, ms]: [string, number]): Promise<unknown> =>
    updateDeletion(registry, name, (old) => revokeAll(old, ms), new Deadline(internalTimeoutMs));
  await pMap(newerIn(kept.owner, known.owner), revokeOwner, parallel);
  return [kept, known];
}

/** The first check of a token, or a rebuild, waits at most this long for the buckets, in ms. */
const bucketWaitMs = 1000;

/**
 * Revokes the tokens that only the buckets list, for the first check of a token or a rebuild. Returns true once that is done, and false
 * if the caller need not wait: the buckets have no records, fail or are slow. The work then continues in the background.
 */
export async function adoptPromptly(
  registry: Group,
  reading: Promise<Removals> = readRemovals(registry.env),
): Promise<boolean> {
  const adopting = adopt(registry, reading)
    .then(() => saveNote(registry, revocationsCheckedKey, {}, new Deadline(internalTimeoutMs)))
    .then(() => true)
    .catch(logErrorOf("the restore of revocations"));
  registry.request.waitUntil(adopting);
  const kept = await new Deadline(bucketWaitMs).limit(reading).catch(() => null);
  return kept !== null && kept.objects.length > 0 && (await adopting) === true;
}

/**
 * Begins to read the buckets before a rebuild of the registry, whose survivor can lack revocations. Returns the step that
 * restores them after the rebuild, which never fails.
 */
export function prepareAdoption(group: Group): () => Promise<boolean> {
  if (group.namespace !== systemNamespace || bucketsOf(group.env).length === 0)
    return async () => false;
  const reading = readRemovals(group.env);
  // The rebuild may be refused.
  group.request.waitUntil(reading.catch(() => null));
  return () => adoptPromptly(group, reading);
}

/**
 * Revokes the tokens that a lost store had revoked, before the first restore gives them data.
 *
 * @param isFile true for the import of a file, which must also work while a bucket fails.
 */
export async function restoreRevocations(registry: Group, isFile: boolean): Promise<void> {
  if (bucketsOf(registry.env).length === 0) return;
  const reading = readNote(registry, revocationsRestoredKey, new Deadline(internalTimeoutMs));
  // An outage of the registry must not stop a restore. No access token is accepted meanwhile.
  if ((await reading.catch(() => undefined)) !== null) return;
  try {
    await adopt(registry);
    await saveNote(registry, revocationsRestoredKey, {}, new Deadline(internalTimeoutMs));
  } catch (error) {
    if (!isFile) throw error;
    logError("the restore of revocations", error);
  }
}

/**
 * Gives the registry and the bucket what only the other has, and removes superseded objects and those of expired tokens.
 *
 * @param deleted the `lastBeginOf` of each namespace that was deleted at `deletedMs`.
 */
export async function reconcileRemovals(
  registry: Group,
  deleted: ReadonlyMap<string, number>,
  deletedMs: number,
): Promise<void> {
  const [{ env }, [kept, known], nowMs] = [registry, await adopt(registry), Date.now()];
  const keepAll = (kind: Kind, missing: [string, number][], atMs?: number): Promise<unknown> =>
    pMap(missing, ([subject, ms]) => keep(env, kind, subject, atMs ?? ms), parallel);
  await keepAll("token", newerIn(known.token, kept.token, nowMs));
  await keepAll("owner", newerIn(known.owner, kept.owner));
  await keepAll("deleted", newerIn(deleted, kept.deleted), deletedMs);
  const obsolete = kept.objects.filter(
    ({ kind, subject, ms }) =>
      ms < kept[kind].get(subject)! ||
      (kind === "token" && ms < nowMs && !known.token.has(subject)),
  );
  for (const [bucket, objects] of Map.groupBy(obsolete, (object) => object.bucket)) {
    const keys = objects.map(({ kind, subject, ms }) => keyOf(kind, subject, ms));
    // A call deletes at most 1,000 objects.
    while (keys.length > 0) {
      const batch = keys.splice(0, 1000);
      await retrying(() => bucket.delete(batch)).catch(ignoreLock);
    }
  }
}
