import type { MetadataOptions } from "../../client/metadata.ts";
import type { Entry } from "../../client/value.ts";
import type { ListedKey } from "../../protocol/bodies.ts";
import { parseExactJson } from "../../protocol/json/text.ts";
import { type JsonValue, toJsonValue } from "../../protocol/json/value.ts";
import { escapeControls } from "../io.ts";

/**
 * Formats a value for a table: text in one line, and only the size of other values.
 *
 * @param bytes the size, if it is known without the value.
 */
export function formatValue({ value, value_b64: base64 }: JsonValue, bytes?: number): string {
  if (value !== undefined) return escapeControls(value);
  const size = base64 === undefined ? bytes : Buffer.byteLength(base64, "base64");
  return size === undefined ? "(long value)" : `(${size} bytes)`;
}

/** Formats seconds since 1970. */
export const formatTime = (seconds: number): string =>
  new Date(seconds * 1000).toISOString().replace(/\.\d+/, "");

/** Aligns the columns of a table. */
export function formatTable(rows: readonly (readonly string[])[]): string {
  const widths = rows[0]!.map((_, i) => Math.max(...rows.map((row) => row[i]!.length)));
  const pad = (row: readonly string[]): string =>
    row
      .map((cell, i) => cell.padEnd(widths[i]!))
      .join("  ")
      .trimEnd();
  return rows.map(pad).join("\n");
}

/** Returns metadata so that JSON.stringify writes every digit. */
export const exactMetadata = ({ metadata, metadataJson }: MetadataOptions): unknown =>
  typeof metadataJson === "string" ? parseExactJson(metadataJson) : metadata;

/** Describes a value with the fields that it has in lists of the HTTP API. */
export const describeEntry = (name: string, entry: Entry<ArrayBuffer>): ListedKey => ({
  name,
  revision: entry.revision,
  create_revision: entry.createRevision,
  version: entry.version,
  size: entry.value.byteLength,
  content_type: entry.contentType,
  metadata: exactMetadata(entry),
  expires: entry.expires,
  lease: entry.lease,
  ...toJsonValue(new Uint8Array(entry.value)),
});

/** Returns a text like "1 backup" or "2 backups". */
export const formatCount = (count: number, noun: string): string =>
  `${count} ${noun}${count === 1 ? "" : "s"}`;

export const formatKeys = (count: number): string => formatCount(count, "key");
