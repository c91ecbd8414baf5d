import type { ImportResult, PartialDump } from "../../protocol/import.ts";
import { quoteValue } from "../../protocol/json/quote.ts";
import type { Counted } from "./report.ts";

const labels: Readonly<Record<Counted, string>> = {
  repeated: "repeated keys, of which the last value counts",
  spaced: "keys that begin or end with a space",
  zero_expiry: "keys with an expiry of 0, which never expire",
  distant_expiry: "keys with an expiry beyond ten years, which never expire",
  invalid_json: "values with a JSON content type that are not JSON",
};

/** Says in what the stored keys differ from the file. */
export function describeDifferences(result: ImportResult): readonly string[] {
  const { ignored = {}, unmarked_base64: base64 = 0, total_row: totalRow, partial } = result;
  const { leased, expired } = result.skipped;
  const skipped = [
    ...(leased > 0 ? [`${leased} with a lease`] : []),
    ...(expired > 0 ? [`${expired} expired`] : []),
  ];
  const names = Object.keys(ignored).map((name) => quoteValue(name));
  const counted = (Object.keys(labels) as Counted[]).filter((name) => result[name]);
  return [
    ...(partial === undefined ? [] : [describePartial(partial)]),
    ...(skipped.length > 0 ? [`skipped ${skipped.join(" and ")}`] : []),
    ...(names.length > 0 ? [`ignored the fields ${names.join(", ")}`] : []),
    ...counted.map((name) => `${labels[name]}: ${result[name]}`),
    ...(base64 > 0 ? [describeBase64(base64)] : []),
    ...(totalRow === undefined ? [] : [describeTotalRow(totalRow)]),
  ];
}

const describeTotalRow = (key: string): string =>
  `the last row looks like the total of a spreadsheet, but counts as the key ${quoteValue(key)}`;

const describeBase64 = (values: number): string =>
  `values that look like base64, but count as text: ${values}. To decode them, name their column or field value_b64, or import a JSON list in the format consul`;

const describePartial = ({ keys, total }: PartialDump): string =>
  total === undefined
    ? "the dump is partial: it says that its store has more keys"
    : `the dump is partial: it has ${keys} of ${total} keys`;
