/** The prefix of an adapter's keys. One without a value can come from an unset variable, or stand for the default. */
import { warnOnce } from "./ignored-options.ts";

/**
 * @param name the option or argument, for the messages.
 * @param given empty if the caller has left it out.
 * @throws TypeError for a prefix that is no text.
 */
export function keyPrefixOf(name: string, given: readonly unknown[], byDefault = ""): string {
  const [prefix = byDefault] = given;
  const keys = byDefault === "" ? "all keys of the namespace" : "the default";
  const advice = `pass a prefix, or "${byDefault}" for ${keys}`;
  if (typeof prefix !== "string")
    throw new TypeError(`${name} must be text, not ${String(prefix)}: ${advice}`);
  if (given.length > 0 && given[0] === undefined) warnOnce(`${name} is undefined: ${advice}`);
  return prefix;
}

export interface Base {
  readonly prefix: string;
  /** Returns the prefix that `clear` deletes, or throws if that is empty because `base` has no value. */
  readonly checkCleared: (prefix: string) => string;
}

/** @throws TypeError also for a prefix with the name that other stores use: `clear()` would delete all keys. */
export function baseOf(adapter: string, options: { readonly base?: string }): Base {
  const base = options.base ?? undefined;
  const [misnamed] =
    Object.entries<unknown>(options).find(
      ([name, value]) => /prefix$|^base$/i.test(name) && typeof value === "string" && value !== "",
    ) ?? [];
  if (base === undefined && misnamed !== undefined)
    throw new TypeError(`there is no option ${misnamed}: use base, or base: "" for all keys`);
  const given = "base" in options ? [base] : [];
  const checkCleared = (prefix: string): string => {
    if (prefix !== "" || !given.includes(undefined)) return prefix;
    throw new TypeError('base has no value, so clear() would delete all keys: set it, or use ""');
  };
  return { prefix: keyPrefixOf(`the option base of ${adapter}`, given), checkCleared };
}
