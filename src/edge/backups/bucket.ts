import { isCallerLimit } from "../../protocol/platform-errors.ts";
import { logError } from "../../protocol/error-log.ts";
import { type Jurisdiction, jurisdictionOf } from "../../protocol/limits.ts";
import { bucketBindings } from "../env.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { Problem } from "../../base/problem.ts";
import { backoffMs, pause } from "../../base/deadline.ts";

/** The name of the binding for the backups of a namespace. */
function bindingOf(namespace: string): "BACKUPS" | (typeof bucketBindings)[Jurisdiction] {
  const jurisdiction = jurisdictionOf(namespace);
  return jurisdiction === null ? "BACKUPS" : bucketBindings[jurisdiction];
}

/** Returns the bucket for the backups of a namespace; null if there is none. */
export const bucketOf = (env: EdgeBindings, namespace: string): R2Bucket | null =>
  env[bindingOf(namespace)] ?? null;

export function bucketOrThrow(env: EdgeBindings, namespace: string): R2Bucket {
  const bucket = bucketOf(env, namespace);
  if (bucket !== null) return bucket;
  const detail = `this store has no R2 binding ${bindingOf(namespace)} for backups of ${namespace}: add it to wrangler.toml, and deploy again`;
  throw new Problem("misconfigured", detail);
}

const maxAttempts = 5;
const maxBackoffMs = 2000;

/**
 * Repeats an operation on a bucket, since single ones fail now and then.
 *
 * @throws Problem if all attempts fail, or a bucket lock refuses the operation.
 */
export async function retrying<Result>(operation: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await operation();
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      // developers.cloudflare.com/r2/api/error-codes
      if (reason.includes("(10069)"))
        throw new Problem("backup_locked", `a bucket lock keeps the backup (${reason})`);
      if (attempt === maxAttempts || isCallerLimit(error)) {
        if (!isCallerLimit(error)) logError("a call to the bucket for backups", error);
        throw new Problem("unavailable", `the bucket for backups cannot be used (${reason})`);
      }
      await pause(backoffMs(attempt + 1, maxBackoffMs));
    }
  }
}

export const isLocked = (error: unknown): boolean =>
  error instanceof Problem && error.code === "backup_locked";

/** Returns null for the refusal of a bucket lock, and throws any other error. */
export function ignoreLock(error: unknown): null {
  if (isLocked(error)) return null;
  throw error;
}

/** An object to store once. */
interface NewObject {
  readonly key: string;
  readonly data: ArrayBuffer | Uint8Array;
  /** Identifies the backup that writes the object. Two can have the same id. */
  readonly run: string;
  readonly metadata?: Readonly<Record<string, string>>;
}

/**
 * Stores an object unless one with this name exists. Returns its SHA-256, in hexadecimal digits.
 *
 * @throws Problem if another backup has stored the object.
 */
export async function putNew(
  bucket: R2Bucket,
  { key, data, run, metadata = {} }: NewObject,
): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", data);
  const sha256 = new Uint8Array(digest).toHex();
  const stored = await retrying(() =>
    bucket.put(key, data, {
      onlyIf: { etagDoesNotMatch: "*" },
      // The bucket compares it with what it has received.
      sha256: digest,
      customMetadata: { ...metadata, run, sha256 },
    }),
  ).catch(ignoreLock);
  if (stored === null) {
    // A bucket lock refuses the put before R2 checks its condition. An attempt whose response was lost may have stored the object. One of another release may have divided
    // the keys in another way.
    const existing = (await retrying(() => bucket.head(key)))?.customMetadata;
    if (existing?.["run"] !== run || existing["sha256"] !== sha256) {
      const detail = `another backup has written ${key} at the same time; begin again`;
      throw new Problem("unavailable", detail);
    }
  }
  return sha256;
}

/** Generates the names of the objects below a prefix, without it, in pages of at most 1,000. */
export async function* listNames(bucket: R2Bucket, prefix: string): AsyncGenerator<string[]> {
  let cursor: string | undefined;
  do {
    const page = await retrying(() => bucket.list({ prefix, ...(cursor && { cursor }) }));
    yield page.objects.map(({ key }) => key.slice(prefix.length));
    cursor = page.truncated ? page.cursor : undefined;
  } while (cursor !== undefined);
}
