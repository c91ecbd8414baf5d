import { needsFormat } from "../invalid-file.ts";
import {
  type Element,
  heldSizeOf,
  type JsonObject,
  parseElement,
  resume,
} from "../json/elements.ts";
import type { Origin } from "./origin.ts";

/** etcd leaves out an empty value, or its gateway writes "". Consul always has the field. */
const hasValue: Readonly<Record<Origin, (element: JsonObject) => boolean>> = {
  etcd: ({ value }) => Boolean(value),
  consul: (element) => Object.keys(element).some((name) => /^value/i.test(name)),
};

/**
 * Holds the elements of a dump back until one has a value: a dump of only the keys looks like one of empty
 * values, and would overwrite those of the store.
 *
 * @param maxChars the most text that is held.
 * @throws InvalidFile if none has.
 */
export async function* requireValues(
  elements: AsyncIterable<Element>,
  origin: Origin,
  maxChars: number,
): AsyncGenerator<Element> {
  const rest = elements[Symbol.asyncIterator]();
  const held: Element[] = [];
  let chars = 0;
  for (let next = await rest.next(); next.done !== true; next = await rest.next()) {
    const { text, place } = next.value;
    held.push(next.value);
    if (typeof text !== "string" || hasValue[origin](parseElement(text, place))) {
      yield* resume(held, rest);
      return;
    }
    chars += heldSizeOf(text);
    if (chars > maxChars) break;
  }
  if (held.length === 0) return;
  const cause = origin === "etcd" ? ", as after etcdctl get --keys-only" : "";
  throw needsFormat(
    `no key has a value from ${held[0]!.place} to ${held.at(-1)!.place}${cause}: dump the keys with their values; ` +
      `if the values are empty, choose the format ${origin}`,
  );
}
