import { decodeText, isJson, lineEndOf } from "./content.ts";
import type { KeyChange } from "./tree.ts";

/** A value with its attributes. */
export interface StoredValue {
  /** The revision that wrote the value. */
  readonly revision: number;
  readonly createRevision: number;
  readonly version: number;
  /** In bytes. */
  readonly size: number;
  readonly contentType: string | null;
  /** JSON, exactly as it is stored. */
  readonly metadata: string | null;
  /** Unix time. */
  readonly expires: number | null;
  readonly lease: string | null;
  /** The time at which an earlier value was replaced or deleted, as Unix time; null if it is unknown. */
  readonly replaced: number | null;
  /** The whole value, or its beginning. */
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly isComplete: boolean;
}

/**
 * Returns the revision that wrote or deleted the present value; null if it is unknown.
 *
 * @param value null if the key has none.
 * @param change the newest known change. A deletion can be seen before its change arrives.
 */
export const lastRevisionOf = (
  value: Pick<StoredValue, "revision"> | null,
  change: Pick<KeyChange, "type" | "revision"> | null,
): number | null =>
  value?.revision ?? (change === null || change.type === "put" ? null : change.revision);

/**
 * True if a lease is certainly that of a lock: its id names the lock, the holder and the fencing token. A lock that
 * release 0.13 has granted without `KV-Lock-Id` has the same kind of lease as any other key.
 */
export const isLockLease = (lease: string): boolean => /^[\w-]{22}\.[\w-]{22}\.\d+$/.test(lease);

/** A value to be written. An expiry that is left out means none. */
export interface NewValue {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly contentType: string | null;
  /** JSON. */
  readonly metadata: string | null;
  readonly expires?: number;
  readonly ttl?: string;
  readonly lease?: string;
}

/** A change that is not saved yet. */
export interface Draft {
  /** The revision that it replaces; 0 if the key must have no value. */
  readonly base: number;
  /** Text with `\n` at the end of each line, or bytes that cannot be edited. */
  readonly body: string | Uint8Array<ArrayBuffer>;
  /** The line ending of the stored text; null if it has several. */
  readonly lineEnd: string | null;
  /** True if the stored value is JSON, so that its readers probably parse it. */
  readonly wasJson: boolean;
  /** Empty for none. */
  readonly contentType: string;
  /** JSON; empty for none. */
  readonly metadata: string;
  /** `keep` stands for the expiry or lease of the stored value. */
  readonly expiry: "keep" | "none" | "ttl";
  readonly ttl: string;
  readonly kept: Pick<NewValue, "expires" | "lease">;
  /** The value with which the change has begun. */
  readonly source?: StoredValue;
  /** The other client's value, if the user has continued after a conflict. */
  readonly merged?: StoredValue | null;
}

/** A key that is not saved yet. */
export interface NewKeyContent {
  readonly name: string;
  readonly draft: Draft;
}

export const emptyDraft: Draft = {
  base: 0,
  body: "",
  lineEnd: "\n",
  wasJson: false,
  contentType: "",
  metadata: "",
  expiry: "none",
  ttl: "",
  kept: {},
};

/** Longer values are neither shown completely nor edited as text, in bytes. */
export const maxTextBytes = 4_194_304;

const textOf = (bytes: Uint8Array): string | null =>
  bytes.length <= maxTextBytes ? decodeText(bytes, true) : null;

/** Returns the value of a draft that saves exactly the bytes of a file. */
export function contentOf(bytes: Uint8Array<ArrayBuffer>): Pick<Draft, "body" | "lineEnd"> {
  const text = textOf(bytes);
  const lineEnd = text === null ? null : lineEndOf(text);
  return { body: lineEnd === null ? bytes : text!.replaceAll(lineEnd, "\n"), lineEnd };
}

/** Begins a change that leaves the value and all its attributes as they are. */
export function draftOf(value: StoredValue): Draft {
  const { revision, bytes, isComplete, contentType, metadata, expires, lease } = value;
  if (!isComplete) throw new Error("The value is not loaded completely.");
  const text = textOf(bytes);
  const kept = { ...(expires === null ? {} : { expires }), ...(lease === null ? {} : { lease }) };
  return {
    base: revision,
    source: value,
    body: text?.replaceAll(/\r\n?/g, "\n") ?? bytes,
    lineEnd: lineEndOf(text ?? ""),
    // A number with a content type such as text/plain is only text.
    wasJson: isJson(text ?? "") && (contentType === null || /^\s*[[{]/.test(text!)),
    contentType: contentType ?? "",
    metadata: metadata ?? "",
    expiry: expires === null && lease === null ? "none" : "keep",
    ttl: "",
    // The lease decides when its keys expire.
    kept: lease === null ? kept : { lease },
  };
}

/** @throws Error that names an invalid field. */
export function toNewValue(draft: Draft, nowMs = Date.now()): NewValue {
  const { body, lineEnd, contentType, metadata, expiry, ttl, kept } = draft;
  if (metadata.trim() !== "" && !isJson(metadata)) {
    throw new Error('The metadata must be JSON, like {"by":"ann"} or "text".');
  }
  if (expiry === "keep" && (kept.expires ?? Infinity) * 1000 <= nowMs) {
    throw new Error("This value has expired. Choose another expiry to save it.");
  }
  return {
    bytes:
      typeof body === "string"
        ? new TextEncoder().encode(body.replaceAll("\n", lineEnd ?? "\n"))
        : body,
    contentType: contentType.trim() || null,
    metadata: metadata.trim() || null,
    ...(expiry === "keep" ? kept : {}),
    ...(expiry === "ttl" ? { ttl: ttl.trim() } : {}),
  };
}

/** Returns the text of a draft that should be JSON but is not; otherwise null. */
export function invalidJsonOf({ body, contentType, wasJson }: Draft): string | null {
  if (!wasJson && !/[/+]json\b/i.test(contentType)) return null;
  const text = typeof body === "string" ? body : new TextDecoder().decode(body);
  return isJson(text) ? null : text;
}
