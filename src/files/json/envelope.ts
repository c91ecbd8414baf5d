import { findMeanings, meaningOf, type NamedColumns } from "../fields/names.ts";
import { InvalidFile } from "../invalid-file.ts";
import type { ImportSummary } from "../report/report.ts";
import type { TextSource } from "../text/source.ts";
import { type Element, numberElements } from "./elements.ts";
import { splitElements } from "./json-elements.ts";
import { type Outline, type OutlinedField, outlineObject } from "./outline.ts";
import { describeTextAfter } from "./stray-text.ts";

/** An object around the array of keys: a response of etcd, or an array of Windows PowerShell. */
export interface Envelope {
  readonly type: "etcd" | "powershell";
  /** Null for a response of etcd without keys. */
  readonly array: OutlinedField | null;
}

/** The fields that describe the array. Some programs sort them. */
const isDescription = ({ name }: OutlinedField): boolean => /^(?:header|count|more)$/i.test(name);

/** Enough for the fields before the array. */
const headChars = 4096;

/** Returns null for another object. */
export function findEnvelope({ fields }: Outline, named: NamedColumns = {}): Envelope | null {
  const array = fields.find((field) => !isDescription(field));
  if (array === undefined) {
    const header = outlineObject(fields.find(({ name }) => name === "header")?.text ?? "");
    const isEtcd = header.fields.some(({ name }) => /^cluster_?id$/i.test(name));
    return isEtcd ? { type: "etcd", array: null } : null;
  }
  const isKey = (name: string): boolean =>
    meaningOf(name) === "key" || findMeanings("field", [name], named)[0] === "key";
  if (!array.text.startsWith("[") || fields.some(({ name }) => isKey(name))) return null;
  if (array.name === "kvs") return { type: "etcd", array };
  return array.name === "value" ? { type: "powershell", array } : null;
}

/**
 * Returns the elements of each envelope of a file, which has several if it was read in pages. The elements of
 * one must be read before the next. Reports a file that has fewer keys than it counts.
 */
export async function* readEnvelopes(
  source: TextSource,
  report: ImportSummary,
  maxChars: number,
): AsyncGenerator<AsyncIterable<Element>> {
  let keys = 0;
  let total = 0;
  let hasMore = false;
  async function* counted(texts: AsyncIterable<string>): AsyncGenerator<string> {
    for await (const text of texts) {
      keys++;
      yield text;
    }
  }
  for (let char = await source.skipSpace(); char !== ""; char = await source.skipSpace()) {
    const head = (await source.peek(headChars)).slice(0, headChars);
    const outline = outlineObject(head);
    const envelope = char === "{" ? findEnvelope(outline) : null;
    if (envelope === null)
      throw new InvalidFile(`the JSON is not valid (${describeTextAfter(head)})`);
    const { array } = envelope;
    const earlier = keys;
    if (array !== null) {
      source.skip(array.at);
      yield numberElements(counted(splitElements(source, maxChars, true)), earlier);
      // The fields after the array become an object again.
      source.unread('{"header":0');
    }
    const before = outline.fields.filter(({ at }) => at < (array?.at ?? 0));
    const fields = [...before, ...(await readFields(source, maxChars))];
    for (const field of fields) if (!isDescription(field)) report.ignore(field.name);
    // The HTTP gateway of etcd writes numbers in quotes.
    const count = fields.find(({ name }) => /^count$/i.test(name))?.text.replaceAll('"', "");
    total = Math.max(total, earlier + (Number(count) || 0));
    hasMore = fields.some(({ name, text }) => name === "more" && text === "true");
  }
  if (keys === 0 && total > 0) {
    throw new InvalidFile(
      `the file counts ${total} keys, but has none, as after etcdctl get --count-only: dump them without that option`,
    );
  }
  if (total > keys) report.note({ partial: { keys, total } });
  else if (hasMore) report.note({ partial: { keys } });
}

async function readFields(source: TextSource, maxChars: number): Promise<OutlinedField[]> {
  const fields = new Map<string, OutlinedField>();
  for await (const text of splitElements(source, maxChars, true)) {
    const [field] = outlineObject(`{${text}}`).fields;
    // Only the few fields that describe the array are of use.
    if (field !== undefined && fields.size < 20) fields.set(field.name, field);
  }
  return [...fields.values()];
}
