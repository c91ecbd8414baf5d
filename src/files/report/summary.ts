import { quoteValue } from "../../protocol/json/quote.ts";
import { offerFormat } from "../formats.ts";
import type { Differences, PartialDump } from "./report.ts";

/** The result of an import. */
export interface ImportResult extends Differences {
  readonly imported: number;
  readonly skipped: { readonly leased: number; readonly expired: number };
  readonly revision: number;
}

/** Says in what the stored keys differ from the file. */
export function describeDifferences({
  skipped: { leased, expired },
  ignored = {},
  repeated = 0,
  spaced = 0,
  shortened = 0,
  zero_expiry: zeroExpiry = 0,
  invalid_json: invalidJson = 0,
  unmarked_base64: base64 = 0,
  total_row: totalRow,
  partial,
}: ImportResult): readonly string[] {
  const skipped = [
    ...(leased > 0 ? [`${leased} with a lease`] : []),
    ...(expired > 0 ? [`${expired} expired`] : []),
  ];
  const names = Object.keys(ignored).map((name) => quoteValue(name));
  return [
    ...(partial === undefined ? [] : [describePartial(partial)]),
    ...(skipped.length > 0 ? [`skipped ${skipped.join(" and ")}`] : []),
    ...(names.length > 0 ? [`ignored the fields ${names.join(", ")}`] : []),
    ...(repeated > 0 ? [`repeated keys, of which the last value counts: ${repeated}`] : []),
    ...(spaced > 0 ? [`keys that begin or end with a space: ${spaced}`] : []),
    ...(shortened > 0 ? [`numbers that a spreadsheet has shortened: ${shortened}`] : []),
    ...(zeroExpiry > 0 ? [`keys with an expiry of 0, which never expire: ${zeroExpiry}`] : []),
    ...(invalidJson > 0
      ? [`values with a JSON content type that are not JSON: ${invalidJson}`]
      : []),
    ...(base64 > 0 ? [describeBase64(base64)] : []),
    ...(totalRow === undefined ? [] : [describeTotalRow(totalRow)]),
  ];
}

const describeBase64 = (values: number): string =>
  `values that look like base64, but count as text: ${values}. To decode them, name their column or field value_b64, or import a JSON list with ${offerFormat("consul")}`;

const describeTotalRow = (key: string): string =>
  `the last row looks like the total of a spreadsheet, but counts as the key ${quoteValue(key)}`;

const describePartial = ({ keys, total }: PartialDump): string =>
  total === undefined
    ? "the dump is partial: it says that its store has more keys"
    : `the dump is partial: it has ${keys} of ${total} keys`;
