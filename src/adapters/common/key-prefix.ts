/**
 * Returns the prefix of an adapter's keys.
 *
 * @param name the option or argument, for the error.
 * @param given empty if the caller has left it out.
 * @throws TypeError for a prefix without a value: the default would let the adapter read and delete the keys of others.
 */
export function keyPrefixOf(name: string, given: readonly unknown[], byDefault = ""): string {
  const [prefix] = given.length === 0 ? [byDefault] : given;
  if (typeof prefix === "string") return prefix;
  const keys = byDefault === "" ? "all keys of the namespace" : "the default";
  throw new TypeError(
    `${name} must be text, not ${String(prefix)}: pass a prefix, or "${byDefault}" for ${keys}`,
  );
}

/** @throws TypeError also for a prefix with the name that other stores use: `clear()` would delete all keys. */
export function baseOf(options: { readonly base?: string }): string {
  if ("base" in options) return keyPrefixOf("the option base", [options.base]);
  const misnamed = Object.keys(options).find((name) => /prefix$|^base$/i.test(name));
  if (misnamed === undefined) return "";
  throw new TypeError(`there is no option ${misnamed}: use base, or base: "" for all keys`);
}
