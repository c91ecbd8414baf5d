import { toLine } from "../fields/fields.ts";
import { InvalidFile } from "../invalid-file.ts";
import type { JsonObject } from "../json/elements.ts";
import type { RecordReader } from "../json/record-reader.ts";
import { checkBase64, decodeKey } from "./base64.ts";

/** Converts an element of `consul kv export` or of Consul's API, whose value is in base64. */
export function convertConsul(element: JsonObject, text: string, reader: RecordReader): string {
  const { flags = 0, Flags = flags, ...others } = element;
  if (Flags !== 0) reader.report.ignore("flags");
  const { value, ...fields } = reader.read(others, text);
  const base64 = { name: "value", value: checkBase64("value", value?.value ?? "") };
  return toLine({ ...fields, value_b64: fields.value_b64 ?? base64 }, reader.report);
}

/**
 * Converts a key of `etcdctl get -w json`, whose text is in base64. One with a lease is skipped as those of
 * other stores are, since the file does not tell when it expires.
 */
export function convertEtcd(element: JsonObject, _text: string, reader: RecordReader): string {
  const key = decodeKey(checkBase64("key", element["key"] ?? null));
  if (key === null) throw new InvalidFile("key: must be text in UTF-8");
  const value = checkBase64("value", element["value"] ?? "");
  const fields = { key: { name: "key", value: key }, value_b64: { name: "value", value } };
  const line = toLine(fields, reader.report);
  // The HTTP gateway of etcd writes numbers in quotes.
  const { lease } = element;
  return lease && lease !== "0" ? `${line.slice(0, -1)},"lease":"etcd"}` : line;
}
