/** Compares the keys of a file with the stored ones. */
import type { VersionedValue } from "../../kv/result.ts";
import { Deadline } from "../../base/deadline.ts";
import { hasFingerprint } from "../large-value.ts";
import { type ExportItem, type ImportedValue } from "./format.ts";
import type { Group } from "../../routing/group.ts";

export interface StoredKey {
  /** 0 if the key has no value. */
  readonly revision: number;
  /** Compares the value, the metadata and the expiry, and the content type if the file states one. */
  isEqual(): Promise<boolean>;
}

/** Reads the keys of the items with one request. The replica compares the values, except for large ones. */
export async function readStored(
  group: Group,
  items: readonly ExportItem[],
  timeoutMs: number,
): Promise<StoredKey[]> {
  const gets = items.map(({ key }) => ({ type: "get", key }) as const);
  const conditions = items.map(({ key, value }) => ({
    key,
    condition:
      typeof value === "string"
        ? ({ type: "exists" } as const)
        : ({ type: "value", value: value.value } as const),
  }));
  const query = { type: "query", if: conditions, then: gets, else: gets } as const;
  const { result, servedBy } = await group.execute(query, { deadline: new Deadline(timeoutMs) });
  const differing = new Set(result.failed);
  return result.results.map((each, i) => {
    const found = each.type === "get" ? each.found : null;
    const { value, fingerprint } = items[i]!;
    return {
      revision: found?.modRevision ?? 0,
      async isEqual() {
        if (found === null || typeof value === "string" || !hasAttributes(found, value))
          return false;
        if (value.large === undefined) return !differing.has(i);
        if (found.large?.size !== value.large.size) return false;
        return hasFingerprint(group, servedBy, found.large, fingerprint!);
      },
    };
  });
}

const hasAttributes = (found: VersionedValue, value: ImportedValue): boolean =>
  found.lease === null &&
  found.metadata === (value.metadata ?? null) &&
  (value.contentType === null || value.contentType === found.contentType) &&
  // Files of other stores have whole seconds.
  Math.abs((found.expiresMs ?? 0) - (value.expiresMs ?? 0)) < 1000;
