import { quoteValue } from "../../protocol/json/quote.ts";
import { meaningOf, normalize } from "../fields/names.ts";
import { needsFormat } from "../invalid-file.ts";
import {
  type Element,
  heldSizeOf,
  type JsonObject,
  parseElement,
  resume,
} from "../json/elements.ts";
import { decodeKey, isBase64 } from "./base64.ts";

/** A store whose dumps have their values in base64, without a field that says so. */
export type Origin = "consul" | "etcd";

export interface Recognized {
  /** Null if the values are as they are to be stored. */
  readonly origin: Origin | null;
  /** All elements, also those that were read ahead. */
  readonly elements: AsyncIterable<Element>;
}

/**
 * Recognises a dump of Consul or etcd by the fields of all its elements. Holds them back until no later one can
 * change the result.
 *
 * @param maxChars the most text that is held. A later element that contradicts the result is an error.
 * @throws InvalidFile if the elements have two readings.
 */
export async function recognizeOrigin(
  elements: AsyncIterable<Element>,
  maxChars: number,
): Promise<Recognized> {
  const rest = elements[Symbol.asyncIterator]();
  const evidence = new Evidence();
  const held: Element[] = [];
  for (let chars = 0; chars <= maxChars && !evidence.isPlain;) {
    const next = await rest.next();
    if (next.done === true) break;
    const { text, place } = next.value;
    held.push(next.value);
    // A line in pieces must be read before the next one.
    if (typeof text !== "string") break;
    evidence.add(parseElement(text, place), place);
    chars += heldSizeOf(text);
  }
  return { origin: evidence.decide(), elements: resume(held, rest) };
}

/** The fields of `consul kv export`. Dumps of memcached have flags too, beside other fields. */
const consulFields = /^(?:key|flags|value|namespace|partition)$/;

/** Returns the store whose fields an element has, and whether it has no others that raise doubt. */
function findMarks(fields: ReadonlyMap<string, unknown>): readonly [Origin | null, boolean] {
  if (fields.has("modrevision") || fields.has("createrevision")) return ["etcd", true];
  const flags = fields.get("flags");
  if (typeof flags === "string" && /^\d+$/.test(flags)) return ["consul", false];
  if (typeof flags !== "number") return [null, false];
  const isOfApi = ["lockindex", "createindex", "modifyindex"].some((name) => fields.has(name));
  return ["consul", isOfApi || [...fields.keys()].every((name) => consulFields.test(name))];
}

/** What the elements so far show. */
class Evidence {
  #origin: Origin | null = null;
  /** The place of the first element whose fields are not exactly those of the origin. */
  #otherFields: string | null = null;
  /** Describes the first key or value that no dump can have. */
  #notEncoded: string | null = null;
  /** True if an element that is not empty can be decoded. */
  #hasEncoded = false;

  /** True if the elements are no dump, whatever follows. */
  get isPlain(): boolean {
    return this.#otherFields !== null && this.#notEncoded !== null;
  }

  add(element: JsonObject, place: string): void {
    const fields = new Map(Object.entries(element).map(([name, each]) => [normalize(name), each]));
    const [origin, isExact] = findMarks(fields);
    this.#origin ??= origin;
    if (!isExact || origin !== this.#origin) this.#otherFields ??= place;
    const key = fields.get("key") ?? null;
    const value = fields.get("value") ?? "";
    if ([...fields.keys()].some((name) => /^(?:base64|value_b64)$/.test(meaningOf(name) ?? ""))) {
      this.#notEncoded ??= `${place}: states its own encoding`;
    } else if (!isBase64(value)) {
      this.#notEncoded ??= `${place}: value: must be base64, not ${quoteValue(value)}`;
    } else if (origin === "etcd" && (!isBase64(key) || (value === "" && decodeKey(key) === null))) {
      this.#notEncoded ??= `${place}: key: must be base64, not ${quoteValue(key)}`;
    } else this.#hasEncoded ||= value !== "";
  }

  decide(): Origin | null {
    const origin = this.#origin;
    if (origin === null || this.isPlain) return null;
    if (this.#notEncoded !== null && !this.#hasEncoded) return null;
    if (this.#notEncoded === null && this.#otherFields === null) return origin;
    const store = origin === "consul" ? "Consul" : "etcd";
    const doubt =
      this.#notEncoded === null
        ? `${this.#otherFields}: has other fields than a dump of ${store}, but the file resembles one`
        : `${this.#notEncoded}, if the file is a dump of ${store}, as its fields suggest`;
    throw needsFormat(
      `${doubt}: to decode all values from base64, choose the format ${origin}; to store them as they are, choose the format list`,
    );
  }
}
