/** Code that the export and the rebuild from a damaged replica share. */
import { hasCode } from "../../client/error.ts";
import type { KeyRange } from "../../kv/key-range.ts";
import type { Context } from "../context.ts";

/** Repeats a request while a replica verifies or copies its keys. Each request continues that work. */
export async function untilReady<Result>(
  context: Context,
  send: () => Promise<Result>,
): Promise<Result> {
  for (let n = 0; ; n++) {
    try {
      return await send();
    } catch (error) {
      if (!hasCode(error, "not_ready")) throw error;
      if (n === 0) await context.tell("waiting while a replica reads its keys");
    }
  }
}

function describeRange({ from, to }: KeyRange): string {
  if (to === `${from}\0`) return JSON.stringify(from);
  if (to === null) return from === "" ? "any key" : `the keys from ${JSON.stringify(from)} on`;
  return `the keys from ${JSON.stringify(from)} to before ${JSON.stringify(to)}`;
}

/** Names the ranges in which keys may be wrong, and where in those a replica has located damage. */
export async function tellSkipped(
  context: Context,
  skipped: readonly KeyRange[] = [],
  unreadable: readonly KeyRange[] = [],
): Promise<void> {
  const doubtful = skipped.map(describeRange);
  for (const keys of doubtful) await context.tell(`may be missing or outdated: ${keys}`);
  for (const keys of unreadable.map(describeRange))
    if (!doubtful.includes(keys)) await context.tell(`damage was found in ${keys}`);
}
