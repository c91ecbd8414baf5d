import { isVerification, namespacePattern, systemNamespace } from "./limits.ts";

/** True for `*` and for a prefix such as `tenant-*`; false for the name of one namespace. */
export const isWildcard = (pattern: string): boolean => pattern.endsWith("*");

/** True for a valid name, for `*`, and for a prefix of valid names with `*` at its end. */
export function isValidPattern(pattern: string): boolean {
  if (!isWildcard(pattern)) return namespacePattern.test(pattern);
  const prefix = pattern.slice(0, -1);
  return namespacePattern.test(prefix) || namespacePattern.test(`${prefix}a`);
}

/**
 * The namespaces of a token or a binding, given as names, prefixes such as `tenant-*`, or `*`.
 *
 * The set never includes the registry. A prefix does not include the temporary copies of `backup verify` either: they
 * contain the data of other namespaces.
 */
export class NamespaceSet {
  /** True for `*`. */
  readonly isAll: boolean;
  /** The prefixes without their `*`, sorted. None begins with another, and `*` itself is not among them. */
  readonly prefixes: readonly string[];
  /** The names that no prefix includes. */
  readonly names: readonly string[];

  constructor(patterns: readonly string[]) {
    const unique = [...new Set(patterns)];
    const prefixes = unique.filter((each) => each !== "*" && isWildcard(each));
    this.isAll = unique.includes("*");
    this.prefixes = prefixes
      .map((each) => each.slice(0, -1))
      .filter((each, _, all) => !all.some((other) => other !== each && each.startsWith(other)))
      .toSorted();
    this.names = unique.filter((each) => !isWildcard(each) && !this.#hasByPrefix(each));
  }

  has(namespace: string): boolean {
    if (namespace === systemNamespace) return false;
    return this.isAll || this.names.includes(namespace) || this.#hasByPrefix(namespace);
  }

  /** True if the set is one name, without a wildcard. */
  get isOneName(): boolean {
    return !this.isAll && this.prefixes.length === 0 && this.names.length === 1;
  }

  get isEmpty(): boolean {
    return !this.isAll && this.prefixes.length + this.names.length === 0;
  }

  /** Removes names from the set. A wildcard still includes them. */
  without(names: readonly string[]): NamespaceSet {
    if (this.isAll || names.length === 0) return this;
    const kept = this.names.filter((each) => !names.includes(each));
    return new NamespaceSet([...this.prefixes.map((each) => `${each}*`), ...kept]);
  }

  #hasByPrefix(namespace: string): boolean {
    return this.prefixes.some((each) => namespace.startsWith(each)) && !isVerification(namespace);
  }
}
