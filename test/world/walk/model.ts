/** The effect of a write on the keys, according to the manual. The model shares no code with `src`. */
import { second } from "./time.ts";

/** A value can expire this much before its time. */
export const earlyMs = second;

/** The bounds of a Unix time in ms. They become equal once a read has shown the time. */
interface Expiry {
  least: number;
  most: number;
}

export interface Row {
  /** In the form of `abridge`. */
  readonly value: string;
  readonly metadata: string | null;
  readonly revision: number;
  readonly created: number;
  readonly version: number;
  readonly expiry: Expiry | null;
  /** "?" for a lock whose response was lost. */
  readonly lease: string | null;
  /** If one of several writes with unknown outcomes has written the row: the values that it can have. */
  readonly guesses?: readonly string[];
  /** True for a lock that a restore may have kept. The row may be absent, and its value is a list of the possible ones. */
  readonly isUnsure?: boolean;
}

export type Rows = ReadonlyMap<string, Row>;

/** `isGranted` is true for a lock, whose lease the write itself creates. */
export type Lifetime =
  | { ttlMs: number }
  | { expiresMs: number }
  | { lease: string; isGranted?: boolean }
  | null;

/** The condition that the keys from `key` to before `end` are still those that a list has shown. */
export interface ListedRange {
  readonly key: string;
  readonly listed: { readonly end: string; readonly count: number; readonly revision: number };
  /** The store gets only `listed`. The model compares each key and its revision instead. */
  readonly shown: ReadonlyMap<string, { readonly revision: number }>;
}

export type Condition = ListedRange | KeyCondition;

type KeyCondition = { readonly key: string } & (
  | { revision: number }
  | { create_revision: number }
  | { exists: boolean }
  | { version: { lt: number } }
);

export type Operation =
  | { op: "get" | "delete"; key: string }
  | { op: "put"; key: string; value: string; metadata: string | null; lifetime: Lifetime }
  | { op: "touch"; key: string; lifetime: Lifetime }
  | { op: "increment"; key: string; by: number; ttlMs?: number; max?: number }
  | { op: "delete_prefix"; prefix: string; limit?: number }
  | { op: "revoke"; lease: string };

/** Each write of keys is described as a transaction. */
export interface Transaction {
  readonly if: readonly Condition[];
  readonly then: readonly Operation[];
  readonly else?: readonly Operation[];
}

export interface Effect {
  readonly rows: Rows;
  readonly changed: readonly string[];
  /** For a transaction without `else`, "failed" stands for 412. */
  readonly branch: "then" | "else" | "failed" | "out_of_bounds";
  /** For each operation: its row for a get, and otherwise a number, such as 1 for "created" or "found". */
  readonly results: readonly (Row | number | null)[];
}

export const isInRange = (range: ListedRange, key: string): boolean =>
  range.key <= key && key < range.listed.end;

export const rangesOf = (txn: Transaction): ListedRange[] =>
  txn.if.filter((each) => "listed" in each);

export const isUnchanged = (range: ListedRange, rows: Rows): boolean =>
  [...rows.keys(), ...range.shown.keys()]
    .filter((key) => isInRange(range, key))
    .every((key) => rows.get(key)?.revision === range.shown.get(key)?.revision);

function holds(condition: Condition, rows: Rows): boolean {
  if ("listed" in condition) return isUnchanged(condition, rows);
  const row = rows.get(condition.key);
  if ("exists" in condition) return condition.exists === (row !== undefined);
  if ("revision" in condition) return condition.revision === (row?.revision ?? 0);
  if ("create_revision" in condition) return condition.create_revision === row?.created;
  return (row?.version ?? 0) < condition.version.lt;
}

/** @param during the times between which the transaction takes effect. */
export function execute(before: Rows, txn: Transaction, revision: number, during: Expiry): Effect {
  const succeeded = txn.if.every((each) => holds(each, before));
  const operations = succeeded ? txn.then : txn.else;
  if (operations === undefined) return { rows: before, changed: [], branch: "failed", results: [] };
  const rows = new Map(before);
  const lifeOf = (lifetime: Lifetime): Pick<Row, "expiry" | "lease"> => {
    if (lifetime === null) return { expiry: null, lease: null };
    if ("lease" in lifetime) return { expiry: null, lease: lifetime.lease };
    const [least, most] =
      "ttlMs" in lifetime
        ? [during.least + lifetime.ttlMs - earlyMs, during.most + lifetime.ttlMs]
        : [lifetime.expiresMs, lifetime.expiresMs];
    return { expiry: { least, most }, lease: null };
  };
  const store = (key: string, content: Omit<Row, "revision" | "created" | "version">): void => {
    const { created = revision, version = 0, revision: last } = rows.get(key) ?? {};
    rows.set(key, { ...content, revision, created, version: version + Number(last !== revision) });
  };
  const remove = (keys: readonly string[]): number => keys.filter((key) => rows.delete(key)).length;
  const results: (Row | number | null)[] = [];
  for (const each of operations) {
    const row = "key" in each ? rows.get(each.key) : undefined;
    if (each.op === "get") results.push(row ?? null);
    else if (each.op === "delete") results.push(remove([each.key]));
    else if (each.op === "delete_prefix") {
      const keys = [...rows.keys()].filter((key) => key.startsWith(each.prefix)).sort();
      results.push(remove(keys.slice(0, each.limit)));
    } else if (each.op === "revoke")
      results.push(remove([...rows.keys()].filter((key) => rows.get(key)!.lease === each.lease)));
    else if (each.op === "put") {
      store(each.key, { value: each.value, metadata: each.metadata, ...lifeOf(each.lifetime) });
      results.push(Number(row === undefined));
    } else if (each.op === "touch") {
      if (row !== undefined) store(each.key, { ...row, ...lifeOf(each.lifetime) });
      results.push(Number(row !== undefined));
    } else if (each.op === "increment") {
      const count = Number(row?.value ?? 0) + each.by;
      if (count > (each.max ?? Infinity))
        return { rows: before, changed: [], branch: "out_of_bounds", results: [] };
      const life = lifeOf(each.ttlMs === undefined ? null : { ttlMs: each.ttlMs });
      const value = String(count);
      store(each.key, {
        metadata: null,
        ...life,
        ...row,
        value,
        ...(row?.guesses && { guesses: [value] }),
      });
      results.push(count);
    }
  }
  const keys = new Set([...before.keys(), ...rows.keys()]);
  const changed = [...keys].filter((key) => before.get(key) !== rows.get(key)).sort();
  return { rows, changed, branch: succeeded ? "then" : "else", results };
}

/** True if the conditions or the first branch of a transaction name a key. */
export const dependsOn = ({ if: conditions, then }: Transaction, key: string): boolean =>
  [...conditions, ...then].some((each) => {
    if ("listed" in each) return isInRange(each, key);
    return "key" in each ? each.key === key : "prefix" in each && key.startsWith(each.prefix);
  });
