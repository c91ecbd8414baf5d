/** Recognises values of any realm. `instanceof` fails for those that Node's own modules return under Jest. */

/** Returns the name of a built-in type, like `Map`. An instance of an ordinary class is an `Object`. */
export const tagOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);

export const isDate = (value: unknown): value is Date => tagOf(value) === "Date";

export const isError = (value: unknown): value is Error =>
  value instanceof Error || tagOf(value) === "Error";

/** True if the content of a value has to be read first, and so is not in its fields. */
export const isStream = (value: unknown): boolean =>
  Symbol.asyncIterator in Object(value) || /^(ReadableStream|Request|Response)$/.test(tagOf(value));
