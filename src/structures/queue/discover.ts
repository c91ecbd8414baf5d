/** Finds queues by their keys, for the CLI and the dashboard. A queue without jobs and dead letters cannot be found. */
import { endOf } from "../keys.ts";
import type { Limits } from "../options.ts";
import { QueueAdmin, type QueueClient, type QueueStats } from "./admin.ts";

export interface NamedStats extends QueueStats {
  readonly name: string;
}

export interface FoundQueues {
  readonly queues: readonly NamedStats[];
  /** False if the search has reached a limit, so that more queues may exist. */
  readonly complete: boolean;
}

const maxPages = 50;
const maxNames = 100;
const namesAtOnce = 10;

export const isEmpty = ({ due, delayedOrRunning, dead }: QueueStats): boolean =>
  due + delayedOrRunning + dead === 0;

export async function readQueues(
  kv: QueueClient,
  names: readonly string[],
  limits?: Limits,
): Promise<NamedStats[]> {
  const read = async (name: string): Promise<NamedStats> => ({
    name,
    ...(await new QueueAdmin(kv, name, limits).stats()),
  });
  const queues: NamedStats[] = [];
  for (let i = 0; i < names.length; i += namesAtOnce)
    queues.push(...(await Promise.all(names.slice(i, i + namesAtOnce).map(read))));
  return queues;
}

/** @param roots the prefixes to search, such as those that a token may read. */
export async function findQueues(
  kv: QueueClient,
  roots: readonly string[],
  limits?: Limits,
): Promise<FoundQueues> {
  const search = (...delimiters: string[]): Promise<FoundNames[]> =>
    Promise.all(delimiters.map((delimiter) => findNames(kv, roots, delimiter, limits)));
  // This folds `NAME:data/…`, `NAME:dead/…` and `NAME:due/…` into one item, but also matches `user-7:details`.
  let found = await search(":d");
  if (found[0]!.names.length > maxNames) found = await search(":dead/", ":due/");
  const names = [...new Set(found.flatMap((each) => each.names))].sort();
  const queues = await readQueues(kv, names.slice(0, maxNames), limits);
  const complete = found.every((each) => each.complete) && names.length <= maxNames;
  return { queues: queues.filter((each) => !isEmpty(each)), complete };
}

interface FoundNames {
  readonly names: readonly string[];
  readonly complete: boolean;
}

/** Finds the names that the delimiter follows in a key, at any depth. */
async function findNames(
  kv: QueueClient,
  roots: readonly string[],
  delimiter: string,
  limits?: Limits,
): Promise<FoundNames> {
  const found = roots.flatMap(nameIn);
  const ranges: { readonly prefix: string; readonly start?: string }[] = roots
    .filter((root) => nameIn(root).length === 0)
    .map((prefix) => ({ prefix }));
  for (let pages = 0; pages < maxPages && ranges.length > 0; pages++) {
    const range = ranges.shift()!;
    const query = { ...range, prefix: range.prefix || null, delimiter, ...limits?.() };
    const { keys, prefixes = [], ...page } = await kv.list(query);
    found.push(...prefixes.flatMap((each) => nameIn(each.replace(delimiter, ":"))));
    if (page.list_complete) continue;
    const start = nextCandidate(
      [keys.at(-1)?.name ?? "", prefixes.at(-1) ?? ""].sort()[1]!,
      delimiter,
    );
    const { prefix } = range;
    if (start === null || !start.startsWith(prefix)) continue;
    // The rest of a large folder comes last, so that it does not hide the queues after it.
    const folder = start.slice(0, start.replace(delimiter, "").indexOf("/", prefix.length) + 1);
    if (folder !== "") ranges.unshift({ prefix, start: endOf(folder) });
    ranges.push({ prefix: folder || prefix, start });
  }
  return { names: found, complete: ranges.length === 0 };
}

export const isName = (text: string): boolean => nameIn(`${text}:`)[0] === text;

const nameIn = (prefix: string): string[] =>
  /^([\w-]+(?:\/[\w-]+)*):(?:d|due\/?)?$/.exec(prefix)?.slice(1) ?? [];

/** Skips the keys after `last` that no queue can have, such as the rest of `session:…`. Null if that skips all keys. */
function nextCandidate(last: string, delimiter: string): string | null {
  const name = /^[\w/-]*/.exec(last)![0];
  if (name === last) return last;
  // The first character of each range that can continue a name, in the order of keys.
  const next = ["-", "/", delimiter, "A", "_", "a"].find((each) => name + each > last);
  if (next !== undefined) return name + next;
  return name === "" ? null : endOf(name);
}
