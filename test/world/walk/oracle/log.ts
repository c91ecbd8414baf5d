/** Checks the history of a log for lost, repeated, reordered and skipped entries. It shares no code with `src`. */

export type LogEntry = readonly [key: string, value: string];

/** The positions of two moments among all moments. */
interface Span {
  readonly began: number;
  readonly ended: number;
}

/** The append of a unique value, with its retries. */
export interface Append extends Span {
  readonly value: string;
  /** The key in each successful response. */
  readonly keys: readonly string[];
  /** True if an attempt has an unknown outcome, and so may take effect at any later time. */
  readonly isInDoubt: boolean;
  /** The highest key that any client knew when the first attempt began. */
  readonly after: string;
}

/** A linearizable list of the whole log. */
export interface Audit extends Span {
  readonly entries: readonly LogEntry[];
}

/** A restore or a rebuild, which may remove entries. */
export interface Cut extends Span {
  /** The keys of the log just afterwards. */
  readonly kept: ReadonlySet<string>;
  /** True for a rebuild from a replica that was cut off at the beginning. */
  readonly isLossy: boolean;
}

export interface LogHistory {
  readonly appends: Append[];
  readonly audits: Audit[];
  readonly cuts: Cut[];
  /** All that each follower has received. At the end, each of them has had time to catch up. */
  readonly followers: LogEntry[][];
  /** The last key that a trim may have deleted. All followers had passed it. */
  trimmedUpTo: string;
}

/** Returns the broken guarantees, each as "kind: details". */
export function checkLog(history: LogHistory): string[] {
  const { appends, audits, cuts, followers, trimmedUpTo } = history;
  const findings: string[] = [];
  const byValue = new Map(appends.map((each) => [each.value, each]));
  const told = appends.flatMap(({ keys, value }) => keys.map((key): LogEntry => [key, value]));
  const all = [...told, ...audits.flatMap(({ entries }) => entries), ...followers.flat()];
  const values = new Map(all);
  const isRemoved = ([key, value]: LogEntry): boolean =>
    cuts.some(({ ended, kept }) => byValue.get(value)!.began < ended && !kept.has(key));
  // A leader that is cut off logs appends which it cannot commit. Its rebuild commits them, behind the readers of the lost majority.
  const isRevived = ([key, value]: LogEntry): boolean => {
    const { began, ended, keys } = byValue.get(value)!;
    const spans = (cut: Cut): boolean => cut.isLossy && began < cut.ended && cut.began < ended;
    return !keys.includes(key) && cuts.some(spans);
  };

  for (const [key, value] of all) {
    if (values.get(key) !== value) findings.push(`loss: ${key} has two values`);
    const append = byValue.get(value);
    if (append === undefined || (append.keys.length === 0 && !append.isInDoubt))
      return [`outcome: ${key} has the value ${value}, which no append may have stored`];
  }

  for (const [value, entries] of Map.groupBy(values, ([, each]) => each)) {
    const { began, ended, isInDoubt, after } = byValue.get(value)!;
    // A retry appends again if its first entry was removed in between.
    const spansCut = cuts.some((cut) => began < cut.ended && (isInDoubt || cut.began < ended));
    const copies = spansCut ? entries.filter((each) => !isRemoved(each)) : entries;
    if (copies.length > 1) findings.push(`duplicate: ${entries.join(" and ")}`);
    for (const [key] of entries)
      if (key <= after && !isRevived([key, value]))
        findings.push(`order: ${value} has got ${key}, after ${after} was known`);
  }

  for (const { began, entries } of audits) {
    const listed = new Map(entries);
    if (new Set(listed.values()).size < listed.size)
      findings.push("duplicate: a list has a value twice");
    for (const entry of told) {
      const isDue = byValue.get(entry[1])!.ended < began && entry[0] > trimmedUpTo;
      if (isDue && !listed.has(entry[0]) && !isRemoved(entry))
        findings.push(`loss: a list lacks ${entry.join()}`);
    }
  }

  for (const [i, entries] of followers.entries()) {
    for (const [at, [key]] of entries.entries())
      if (at > 0 && key <= entries[at - 1]![0])
        findings.push(`order: follower ${i} has got ${key} after ${entries[at - 1]![0]}`);
    const received = new Map(entries);
    for (const entry of values)
      if (!received.has(entry[0]) && !isRemoved(entry) && !isRevived(entry))
        findings.push(`skip: follower ${i} lacks ${entry.join()}`);
  }
  return [...new Set(findings)];
}
