import { quoteValue } from "../../protocol/json/quote.ts";
import type { StatedFormat } from "../formats.ts";
import { InvalidFile, needsFormat } from "../invalid-file.ts";
import {
  type Field,
  type Fields,
  hasNamed,
  isTime,
  meaningOf,
  type NamedColumns,
  toWords,
} from "./names.ts";

export interface Choices extends NamedColumns {
  /** Undefined for JSON whose format the user has not stated. */
  readonly format?: StatedFormat | undefined;
  /** True if the file can only be for Workers KV, which ignores unknown fields. */
  readonly isBulkFile?: boolean;
}

const timeWords =
  /\bp?ttl|ttl\b|expir|\bexp(?:time|date)?\b|\bvalid ?(?:un)?t(?:ill?|o|hru|hrough)\b|not ?after|max ?age\b|time ?to ?live|lifetime$/;
const timeUnit =
  /^(?:[mnu]?s|[mhdw]|(?:milli|micro|nano|m?sec|min|hour|hr|day|week|month|year).*)$/i;
const encodingName = /^(?:b(?:ase)?\W?(?:16|32|64)|hex$)/i;

/**
 * Checks a column or field that is not read.
 *
 * @throws InvalidFile if it may change when the key expires, or how the value is decoded.
 */
export function checkIgnored(field: Field, fields: Fields, choices: Choices): void {
  if (choices.isBulkFile === true || choices.otherColumns === "ignore" || !isSet(field)) return;
  const name = quoteValue(field.name);
  const refuse = (advice: string): never => {
    const message = `${name} may say when the key expires: ${advice}`;
    throw new InvalidFile(message, { options: ["otherColumns"] });
  };
  const isNamed = hasNamed(choices);
  if (!isNamed && (choices.format ?? "csv") === "csv" && statesEncoding(field, fields)) {
    const message = `${name} is ${quoteValue(field.value)}, so the value may be encoded: say whether to decode it in a column or field base64 with true or false`;
    if (choices.format === "csv") throw new InvalidFile(message);
    throw needsFormat(`${message}; to store keys and values as they are, choose the format list`);
  }
  // In a table that was not made for a store, this can be the TTL of a DNS record, or the expiry of milk.
  if (isNamed && isTime(meaningOf(field.name))) {
    refuse("if so, set the other columns to use; if it is only data, set them to ignore");
  }
  if (changesUnit(field, fields) ?? (!isNamed && statesTime(field, fields))) {
    refuse(
      "convert it to seconds in ttl or to a time in expires, or set the other columns to ignore",
    );
  }
}

/** Returns null if the field has no unit for a TTL that is read. */
function changesUnit({ name, value }: Field, { ttl }: Fields): boolean | null {
  const [isOfTtl, isUnit, text] = [/ttl/i.test(name), /unit/i.test(name), toText(value)];
  const givesUnit = (isOfTtl && isUnit) || ((isOfTtl || isUnit) && timeUnit.test(text));
  return givesUnit && ttl ? isSet(ttl) && !/^s(?:ec.*)?$/i.test(text) : null;
}

function statesTime({ name, value }: Field, fields: Fields): boolean {
  const names = [name, ...(typeof value === "object" ? Object.keys(value!) : [])];
  if (!names.some((each) => timeWords.test(toWords(each)))) return false;
  // Beside a time that is read, it is another spelling of that time.
  return !Object.entries(fields).some(([meaning, each]) => isTime(meaning) && isSet(each));
}

function statesEncoding({ name, value }: Field, fields: Fields): boolean {
  // A longer text is no flag, but other data in base64.
  const isFlag =
    /^.{1,7}$/.test(toText(value)) && /b(?:ase)?64|\b(?:encoded|binary)\b/.test(toWords(name));
  const isName = /enc|format|type/i.test(name) && encodingName.test(toText(value));
  return (isFlag || isName) && !fields.base64 && !fields.value_b64?.value;
}

const isSet = ({ value }: Field): boolean =>
  typeof value === "object" || !/^(?:|0|-1|f|false|n|no|none|null|never)$/i.test(toText(value));

const toText = (value: unknown): string =>
  typeof value === "string" ? value.trim() : typeof value === "object" ? "" : JSON.stringify(value);
