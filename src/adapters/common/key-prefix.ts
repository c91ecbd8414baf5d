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

export const baseOf = (options: { readonly base?: string }): string =>
  keyPrefixOf("the option base", "base" in options ? [options.base] : []);
