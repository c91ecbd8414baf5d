/** Copies the argument of a write, so that its caller can change it while an asynchronous schema still reads it. */
import { tagOf } from "./kinds.ts";

/** Keeps instances of other classes as they are, because a copy would lack their private fields. */
export function copyData(value: unknown, copies = new Map<object, unknown>()): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (copies.has(value)) return copies.get(value);
  const copy = (part: unknown): unknown => copyData(part, copies);
  const prototype = Object.getPrototypeOf(value) as object | null;
  // The built-in classes of another realm have the same names.
  const is = (type: { readonly name: string; readonly prototype: unknown }): boolean =>
    prototype === type.prototype ||
    (tagOf(value) === type.name && prototype?.constructor?.name === type.name);
  // The `slice` of a Buffer shares its memory.
  if (tagOf(value) === "Uint8Array") return Uint8Array.prototype.slice.call(value);
  if (ArrayBuffer.isView(value) || tagOf(value) === "ArrayBuffer") return structuredClone(value);
  if (is(Date)) return new Date(value as Date);
  if (is(Set)) return new Set(Array.from(value as Set<unknown>, copy));
  if (is(Map)) return new Map(copy([...(value as Map<unknown, unknown>)]) as [unknown, unknown][]);
  if (prototype !== null && !is(Object) && !is(Array)) return value;
  const result = (Array.isArray(value) ? [] : Object.create(prototype)) as object;
  copies.set(value, result);
  for (const name of Reflect.ownKeys(value)) {
    const field = { value: copy(Reflect.get(value, name)), writable: true };
    const enumerable = Object.prototype.propertyIsEnumerable.call(value, name);
    // An array has its `length` already, which is not configurable.
    const configurable = !Object.hasOwn(result, name);
    Object.defineProperty(result, name, { ...field, enumerable, configurable });
  }
  return result;
}
