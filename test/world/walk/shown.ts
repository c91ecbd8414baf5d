/** The rows that responses show, and their comparison with the rows of the model. */
import { abridge } from "./markers.ts";
import type { Row } from "./model.ts";

/** A parsed response. Its form is a part of what the walk checks. */
export type Json = any;

/** The fields of a row in a response. */
export type Shown = Partial<Omit<Row, "expiry" | "guesses"> & { expiresMs: number | null }>;

export function shownInJson(item: Json): Shown {
  const bytes = item.value_b64 === undefined ? undefined : Buffer.from(item.value_b64, "base64");
  const text = item.value ?? bytes?.toString();
  const { expires } = item;
  const all = {
    value: text === undefined ? undefined : abridge(text),
    metadata: item.omitted && item.metadata === null ? undefined : item.metadata,
    revision: item.revision,
    created: item.create_revision,
    version: item.version,
    expiresMs: typeof expires === "number" ? Math.round(expires * 1000) : expires,
    lease: item.lease,
  };
  return Object.fromEntries(Object.entries(all).filter(([, each]) => each !== undefined));
}

export function matches(row: Row | null | undefined, shown: Shown | null): boolean {
  if (!row || shown === null) return !row && shown === null;
  const isSame = (name: keyof Row & keyof Shown): boolean =>
    shown[name] === undefined || shown[name] === row[name];
  if (!isSame("revision") || !isSame("created") || !isSame("version")) return false;
  if (row.isUnsure) return true;
  if (row.guesses !== undefined) return row.guesses.includes(shown.value ?? row.value);
  const { expiresMs } = shown;
  const isExpirySame =
    typeof expiresMs === "number"
      ? row.expiry !== null && row.expiry.least <= expiresMs && expiresMs <= row.expiry.most
      : expiresMs === undefined || row.expiry === null;
  return (
    isSame("value") && isSame("metadata") && isExpirySame && (row.lease === "?" || isSame("lease"))
  );
}

export const rowsOf = (items: readonly Json[]): Map<string, Shown> =>
  new Map(items.map((item) => [item.name, shownInJson(item)]));

/** Formats a value for a finding. */
export const show = (value: unknown): string =>
  JSON.stringify(value, (_, each) => (each instanceof Map ? [...each].slice(0, 12) : each));
