/**
 * Checks a definition against the stored records, for the dry run of `buildIndexes`.
 *
 * The metadata of a record names the entries that its writer has derived, and so shows what each index function returned then.
 */
import { type ListEntry, type QuorumKV, QuorumKVError } from "../../client/index.ts";
import { pause } from "../../client/time.ts";
import { findDifference, toJson } from "../json.ts";
import type { Limits } from "../options.ts";
import { readsAs } from "../schema.ts";
import { parseStates } from "./index-states.ts";
import { entriesOf, type Failure, indexOf, invalidRecord, type Layout } from "./layout.ts";

/** A default that is the time in seconds has another value after this pause. */
const clockTickMs = 1000;

/** Returns the failures among some listed records. */
export async function checkRecords<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  records: readonly ListEntry[],
  limits: Limits,
): Promise<Failure[]> {
  const read = { consistency: "linearizable", ...limits() } as const;
  const states = parseStates(await kv.get(layout.statesKey, read));
  const complete = [...layout.indexes.keys()].filter((index) => states[index] === "complete");
  const failed = new Map<string, Failure>();
  const converted: { readonly key: string; readonly text: string; readonly known: string }[] = [];
  for (const { name: key, value: text, metadata } of records) {
    const record = await layout.parse(key, text);
    if ("error" in record) {
      failed.set(key, record);
      continue;
    }
    const known = toJson(`"${key}"`, record.value);
    if (findDifference(text, known) !== null) converted.push({ key, text, known });
    const due = await layout.dueEntries(record.id, { value: text, metadata: null });
    const entryIn = (entries: string[], index: string): string | undefined =>
      entries.find((entry) => indexOf(entry) === index);
    const named = entriesOf({ metadata });
    const index = complete.find((each) => entryIn(due, each) !== entryIn(named, each));
    if (index === undefined) continue;
    const message = `the function of ${index} does not return what "${key}" was indexed by: give a changed function a new name, or call buildIndexes if another tool has written the record`;
    const details = { key, index: index.split("/")[1] };
    const error = new QuorumKVError(message, { code: "index_incomplete" }, details);
    failed.set(key, { id: record.id, error });
  }
  if (converted.length > 0) await pause(clockTickMs, limits().signal);
  for (const { key, text, known } of converted) {
    if (await readsAs(layout.schema, text, known)) continue;
    const message = `"${key}" differs at each read: store a generated default with update or rewrite`;
    failed.set(key, layout.failure(key, invalidRecord(key, message)));
  }
  return [...failed.values()];
}
