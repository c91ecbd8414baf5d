/**
 * Remembers each use of an idempotency key for the idempotency window, in about 64 bytes, also after its record is dropped. Only a
 * leader reads this index (writes/retry-guard.ts). No result of a command depends on it, so replicas may differ in it.
 *
 * Uses are grouped into _periods_ of a third of the window. A lookup reads each period, and an expired period is deleted as a whole. So
 * the index needs no order by age, and does not depend on the records, which release 0.13 deletes without it.
 *
 * The first use of a key in a period is stored under the key's hash. Thousands of callers may share a key like `order-1`, so each
 * further use is stored twice, by its request and by its sender, and no lookup scans the uses of others.
 */
import type { KeyUse, KeyUses, UsedKey } from "../../../kv/dedup/key-use.ts";
import { nextKey, prefixRange } from "../../../kv/key-range.ts";
import { takeFitting } from "./paging.ts";
import type { Records } from "./records.ts";

/** The prefix is short, because there can be a hundred million uses. */
const uses = "u/";
const periods = "use period/";

/** About the stored size of a use. */
const useBytes = 64;

interface Period {
  /** The group's time of the last use. */
  readonly lastMs: number;
  readonly count: number;
}

/** A use under its name, which begins with its period. */
export type NamedUse = readonly [name: string, use: KeyUse];

export class StoredKeyUses implements KeyUses {
  readonly #state: { readonly records: Records };
  readonly #windowMs: number;

  constructor(state: { readonly records: Records }, windowMs: number) {
    this.#state = state;
    this.#windowMs = windowMs;
  }

  get bytes(): number {
    return useBytes * this.#periods.reduce((sum, [, { count }]) => sum + count, 0);
  }

  get nextGarbageMs(): number {
    return Math.min(...this.#periods.map(([, { lastMs }]) => lastMs + this.#windowMs));
  }

  /** The earliest time at which a period can expire, including one that begins after `nowMs`. */
  nextCheckMs(nowMs: number): number {
    return Math.min(this.nextGarbageMs, nowMs + this.#windowMs);
  }

  find({ hash, request, sender }: UsedKey, nowMs: number): KeyUse[] {
    const { records } = this.#state;
    const found = this.#periods.flatMap(([period]) => {
      const name = `${uses}${period}/${hash}`;
      const first = records.get<KeyUse>(name);
      if (first === null) return [];
      const further = [`${name}.${request}.`, `${name}:${sender}.`].flatMap((prefix) =>
        Array.from(records.all<KeyUse>(prefix), ([, use]) => use),
      );
      return first[1] === request || first[2] === sender ? [first, ...further] : further;
    });
    return found.filter(([atMs]) => atMs + this.#windowMs > nowMs);
  }

  add({ hash, request, sender }: UsedKey, revision: number | null, atMs: number): void {
    const { records } = this.#state;
    const startMs = atMs - (atMs % Math.ceil(this.#windowMs / 3));
    const name = `${Math.floor(startMs / 1000).toString(36)}/${hash}`;
    // After a restore or an expiry, the same request can be executed again.
    const id = `${revision}.${atMs}`;
    const isFirst = records.get(uses + name) === null;
    for (const each of isFirst ? [name] : [`${name}.${request}.${id}`, `${name}:${sender}.${id}`])
      putKeyUse(records, [each, [atMs, request, sender, revision]]);
  }

  /** Deletes about `maxBytes` of expired periods. Returns the number of deleted uses, and whether more are left. */
  deleteExpired(nowMs: number, maxBytes: number): { count: number; isMore: boolean } {
    const { records } = this.#state;
    let count = 0;
    for (const [period, stored] of this.#periods) {
      if (stored.lastMs + this.#windowMs > nowMs) continue;
      let left = stored.count;
      for (const [name] of records.within(prefixRange(`${uses}${period}/`))) {
        if (count * useBytes > maxBytes) {
          records.put(periods + period, { ...stored, count: left });
          return { count, isMore: true };
        }
        records.delete(name, useBytes / 2);
        count++;
        left--;
      }
      records.delete(periods + period);
    }
    return { count, isMore: false };
  }

  get #periods(): (readonly [id: string, period: Period])[] {
    return [...this.#state.records.all<Period>(periods)];
  }
}

export function putKeyUse(records: Records, [name, use]: NamedUse): void {
  const period = periods + name.slice(0, name.indexOf("/"));
  const { lastMs = 0, count = 0 } = records.get<Period>(period) ?? {};
  records.put(period, { lastMs: Math.max(lastMs, use[0]), count: count + 1 } satisfies Period);
  records.put(uses + name, use);
}

/** Returns a page of the uses after a name. */
export function keyUsesAfter(records: Records, name: string, maxBytes: number): NamedUse[] {
  const all = records.within<KeyUse>({ ...prefixRange(uses), from: nextKey(uses + name) });
  const page = takeFitting(all, () => 2 * useBytes, maxBytes);
  return page.map(([each, use]) => [each.slice(uses.length), use]);
}
