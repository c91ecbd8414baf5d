import * as z from "zod/mini";
import { namespacePattern } from "../../protocol/limits.ts";
import { bucketsOf } from "../env.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { savedSettingsSchema } from "../namespaces/saved-settings.ts";
import { withEffect } from "../../base/effects.ts";
import { describeCreation } from "../export/source.ts";
import { Problem } from "../../base/problem.ts";
import { bucketOf, isLocked, listNames, retrying } from "./bucket.ts";

/**
 * The objects of the backups in a bucket:
 *
 *     shop/2026-12-23T20-15-00Z-1234/0001.ndjson.gz   a file: a part of an export, compressed
 *     shop/2026-12-23T20-15-00Z-1234/progress.json    of a backup that is being written, after its first step
 *     shop/2026-12-23T20-15-00Z-1234/progress-9.json  after a later step, which has ended with file 9
 *     shop/2026-12-23T20-15-00Z-1234.json             the manifest, written last
 *
 * A backup without a manifest is incomplete, and not listed. To delete one, the manifest goes first. So an
 * interruption never leaves a manifest without its files. No object is overwritten, because a bucket lock refuses that.
 */

/** A complete backup. */
export interface Backup {
  /** The time of its beginning, and its revision. Sorts by time. */
  readonly id: string;
  /** In ms since 1970, in whole seconds. */
  readonly createdMs: number;
  /** `createdMs` without the rounding. Release 0.10 and earlier ones do not store it. */
  readonly beganMs?: number;
  readonly revision: number;
  /** Null if the object was copied without its metadata. */
  readonly count: number | null;
  /** The size of all files. */
  readonly bytes: number | null;
  /** See `lifeOf`. */
  readonly life: string | null;
  /** True if a person has made it, and not the schedule. */
  readonly isManual: boolean;
  /** True for a copy of keys that a restore was about to replace. It is also manual. */
  readonly isSafety: boolean;
}

/** Distinguishes a namespace from a deleted or lost one of the same name. */
export const lifeOf = (createdMs: number | null): string => String(createdMs ?? 0);

/** The time at which the namespace of a backup was created, in ms since 1970; null if that is unknown. */
export const beginOf = ({ life }: Pick<Backup, "life">): number | null => Number(life) || null;

const fileSchema = z.object({
  name: z.string(),
  bytes: z.int(),
  /** In hexadecimal digits. */
  sha256: z.string(),
});

/** Decompressed and put together, the files are an export. */
const manifestSchema = z.object({
  format: z.literal("quorumkv-backup"),
  version: z.literal(1),
  namespace: z.string(),
  id: z.string(),
  /** In seconds since 1970. */
  created: z.number(),
  revision: z.int(),
  count: z.int(),
  bytes: z.int(),
  /** The settings of the namespace. Another release may save them in another form, which is ignored. */
  settings: z.catch(z.optional(savedSettingsSchema), undefined),
  files: z.readonly(z.array(fileSchema)),
});

export type BackupFile = Readonly<z.infer<typeof fileSchema>>;
export type Manifest = Readonly<z.infer<typeof manifestSchema>>;

export const formatId = (createdMs: number, revision: number): string =>
  `${new Date(createdMs).toISOString().slice(0, 19).replaceAll(":", "-")}Z-${revision}`;

const idPattern = /^(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d)Z-(0|[1-9]\d{0,15})$/;

type ParsedId = Pick<Backup, "id" | "createdMs" | "revision">;

/** Returns null if the text is no id. */
function parseId(id: string): ParsedId | null {
  const [, date, hours, minutes, seconds, revision] = idPattern.exec(id) ?? [];
  const createdMs = Date.parse(`${date}T${hours}:${minutes}:${seconds}Z`);
  return Number.isNaN(createdMs) ? null : { id, createdMs, revision: Number(revision) };
}

export const manifestKey = (namespace: string, id: string): string => `${namespace}/${id}.json`;

export const fileKey = (namespace: string, id: string, name: string): string =>
  `${namespace}/${id}/${name}`;

export interface Catalog {
  /** From the oldest to the newest. */
  readonly backups: readonly Backup[];
  /** Backups that are being written, or were interrupted. */
  readonly incomplete: readonly ParsedId[];
}

/** The clocks of two machines of Cloudflare differ by less, in ms. */
const maxClockSkewMs = 60_000;

/** Lists the backups of a namespace. Other objects in the bucket are ignored. */
export async function readCatalog(bucket: R2Bucket, namespace: string): Promise<Catalog> {
  const prefix = `${namespace}/`;
  const backups: Backup[] = [];
  const folders: ParsedId[] = [];
  let cursor: string | undefined;
  do {
    const options: R2ListOptions = { prefix, delimiter: "/", include: ["customMetadata"] };
    const page = await retrying(() => bucket.list({ ...options, ...(cursor && { cursor }) }));
    for (const { key, customMetadata = {} } of page.objects) {
      const [, text = ""] = /^(.*)\.json$/.exec(key.slice(prefix.length)) ?? [];
      const id = parseId(text);
      if (id !== null) backups.push({ ...id, ...readMetadata(customMetadata) });
    }
    folders.push(
      ...page.delimitedPrefixes.flatMap((each) => parseId(each.slice(prefix.length, -1)) ?? []),
    );
    cursor = page.truncated ? page.cursor : undefined;
  } while (cursor !== undefined);
  const complete = new Set(backups.map(({ id }) => id));
  // A clock was ahead when these were made, and the backups since then are newer.
  const lastMs = Date.now() + maxClockSkewMs;
  const isAhead = ({ createdMs }: Backup): number => (createdMs > lastMs ? 1 : 0);
  return {
    backups: sortLives(
      backups.toSorted(
        (a, b) => isAhead(b) - isAhead(a) || a.createdMs - b.createdMs || a.revision - b.revision,
      ),
    ),
    incomplete: folders.filter(({ id }) => !complete.has(id)),
  };
}

/** Sorts the backups of each life by revision, since a clock may have been behind. */
function sortLives(backups: readonly Backup[]): readonly Backup[] {
  const byLife = Map.groupBy(backups, beginOf);
  const sorted = new Map(
    [...byLife].map(([begin, each]) => [
      begin,
      // Without a known life, they may belong to several.
      (begin === null ? each : each.toSorted((a, b) => a.revision - b.revision)).values(),
    ]),
  );
  return backups.map((backup) => sorted.get(beginOf(backup))!.next().value!);
}

/** The metadata of the object of a manifest, so that a list need not read it. */
export const toMetadata = (
  { count, bytes }: Manifest,
  {
    life,
    beganMs,
    isManual,
    isSafety,
  }: Required<Pick<Backup, "beganMs" | "isManual" | "isSafety">> & { readonly life: string },
): Record<string, string> => ({
  count: String(count),
  bytes: String(bytes),
  life,
  began: String(beganMs),
  ...(isManual ? { manual: "true" } : {}),
  ...(isSafety ? { safety: "true" } : {}),
});

const readMetadata = ({
  count,
  bytes,
  life,
  began,
  manual,
  safety,
}: Readonly<Partial<Record<string, string>>>): Omit<Backup, keyof ParsedId> => ({
  count: count === undefined ? null : Number(count),
  bytes: bytes === undefined ? null : Number(bytes),
  life: life ?? null,
  ...(began !== undefined && { beganMs: Number(began) }),
  isManual: manual === "true",
  isSafety: safety === "true",
});

/** Lists the namespaces that have objects in their bucket, sorted by name. */
export async function listBackedUp(env: EdgeBindings): Promise<string[]> {
  const names = await Promise.all(
    bucketsOf(env).map(async (bucket) =>
      // A bucket can have several bindings.
      (await listFolders(bucket)).filter((name) => bucketOf(env, name) === bucket),
    ),
  );
  return names.flat().toSorted();
}

async function listFolders(bucket: R2Bucket): Promise<string[]> {
  const found: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await retrying(() => bucket.list({ delimiter: "/", ...(cursor && { cursor }) }));
    found.push(...page.delimitedPrefixes.map((each) => each.slice(0, -1)));
    cursor = page.truncated ? page.cursor : undefined;
  } while (cursor !== undefined);
  return found.filter((name) => namespacePattern.test(name));
}

/**
 * Returns the newest complete backup of a namespace; null if there is none, or no bucket. Skips safety backups, which
 * would hide that the schedule has stopped. Takes one request to the bucket for each thousand backups.
 */
export async function latestBackup(env: EdgeBindings, namespace: string): Promise<Backup | null> {
  const bucket = bucketOf(env, namespace);
  if (bucket === null) return null;
  const { backups } = await readCatalog(bucket, namespace);
  return backups.findLast(({ isSafety }) => !isSafety) ?? null;
}

/** @throws Problem if there is no such backup. */
export async function readManifest(
  bucket: R2Bucket,
  namespace: string,
  id: string,
): Promise<Manifest> {
  const manifest = await findManifest(bucket, namespace, id);
  if (manifest !== null) return manifest;
  throw backupNotFound(namespace, id);
}

export function backupNotFound(namespace: string, id: string): Problem {
  const detail = `there is no complete backup ${id} of ${namespace}; GET /v1/ns/${namespace}/backups lists them, but those from before a deletion can need the root token`;
  return new Problem("backup_not_found", detail);
}

export async function findManifest(
  bucket: R2Bucket,
  namespace: string,
  id: string,
): Promise<Manifest | null> {
  if (parseId(id) === null) return null;
  const stored = await retrying(async () => {
    const object = await bucket.get(manifestKey(namespace, id));
    return object && { text: await object.text(), metadata: object.customMetadata ?? {} };
  });
  if (stored === null) return null;
  const { data } = z.safeParse(manifestSchema, parseJson(stored.text));
  if (data?.settings !== undefined) {
    // Backups of earlier releases have the creation time of their namespace only in the metadata.
    const creation = describeCreation(beginOf(readMetadata(stored.metadata)));
    return { ...data, settings: { ...creation, ...data.settings } };
  }
  if (data !== undefined) return data;
  const detail = `the manifest of the backup ${id} of ${namespace} is damaged, or of a newer release: use another backup`;
  throw new Problem("backup_damaged", detail);
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return null;
  }
}

/**
 * Deletes a backup for a person, also one that is damaged, or whose deletion was interrupted.
 *
 * @throws Problem if there is none.
 */
export async function deleteExisting(
  bucket: R2Bucket,
  namespace: string,
  id: string,
): Promise<void> {
  const { backups, incomplete } = await readCatalog(bucket, namespace);
  if (![...backups, ...incomplete].some((each) => each.id === id)) {
    throw backupNotFound(namespace, id);
  }
  await deleteBackup(bucket, namespace, id).catch((error: unknown) => {
    // The manifest is the newest object of a backup, so its lock ends last.
    if (!(error instanceof Problem) || isLocked(error)) throw error;
    throw withEffect(error, "the backup may have been deleted: send the request again", "unknown");
  });
}

const ownName = /^(?:\d+\.ndjson\.gz|progress(?:-\d+)?\.json)$/;

/** Deletes a backup, complete or not. */
export async function deleteBackup(bucket: R2Bucket, namespace: string, id: string): Promise<void> {
  await retrying(() => bucket.delete(manifestKey(namespace, id)));
  const keys = (await listFiles(bucket, namespace, id)).map((name) => fileKey(namespace, id, name));
  for (let at = 0; at < keys.length; at += maxDeleted) {
    await retrying(() => bucket.delete(keys.slice(at, at + maxDeleted)));
  }
}

/**
 * Deletes all backups of a namespace below a revision, complete or not, with three requests for 1,000 objects. A manifest is listed before
 * its files. Returns false if there was none.
 */
export async function deleteAllBackups(
  bucket: R2Bucket,
  namespace: string,
  belowRevision: number,
): Promise<boolean> {
  const isMeant = (id: string): boolean => (parseId(id)?.revision ?? Infinity) < belowRevision;
  let hasDeleted = false;
  const prefix = `${namespace}/`;
  for await (const names of listNames(bucket, prefix)) {
    const manifests = names.filter((name) => name.endsWith(".json") && isMeant(name.slice(0, -5)));
    const files = names.filter((name) => {
      const [, id = "", file = ""] = /^(.*)\/(.*)$/.exec(name) ?? [];
      return isMeant(id) && ownName.test(file);
    });
    for (const batch of [manifests, files].filter(({ length }) => length > 0)) {
      await retrying(() => bucket.delete(batch.map((name) => prefix + name)));
      hasDeleted = true;
    }
  }
  return hasDeleted;
}

/** Objects that one request to a bucket can delete. */
const maxDeleted = 1000;

/** Lists the names of the objects that a backup has written besides its manifest. */
export async function listFiles(
  bucket: R2Bucket,
  namespace: string,
  id: string,
): Promise<string[]> {
  const names: string[] = [];
  for await (const page of listNames(bucket, fileKey(namespace, id, ""))) names.push(...page);
  return names.filter((name) => ownName.test(name));
}
