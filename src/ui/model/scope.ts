import { claimsOf } from "../../client/claims.ts";
import { NamespaceSet } from "../../protocol/namespace-set.ts";
import { toVisibleText } from "./characters.ts";
import { formatTime } from "./format.ts";

/** The permissions of a scoped token. */
export interface TokenScope {
  readonly namespaces: readonly string[];
  readonly prefixes: readonly string[];
  readonly can: readonly string[];
  /** The time at which the token expires, as Unix time in ms. */
  readonly expiresMs: number;
}

/**
 * Reads the claims of a scoped token, a JSON Web Token, to offer only what it allows. The store decides.
 * Returns null for root tokens, which have all permissions.
 */
export function scopeOf(token: string): TokenScope | null {
  const { namespaces, prefixes, can, exp } = claimsOf(token) ?? {};
  if (!isTextList(namespaces) || !isTextList(prefixes) || !isTextList(can)) return null;
  return { namespaces, prefixes, can, expiresMs: Number(exp) * 1000 };
}

const isTextList = (value: unknown): value is readonly string[] =>
  Array.isArray(value) && value.every((each) => typeof each === "string");

/** The prefixes to which a token limits its user; none if it allows all keys. */
export const limitsOf = (scope: TokenScope | null): readonly string[] =>
  scope === null || scope.prefixes.includes("") ? [] : scope.prefixes;

/** True if a token has a permission for all keys: of this namespace, or of any that the token names. */
export const allows = (scope: TokenScope | null, permission: string, namespace?: string): boolean =>
  scope === null ||
  (scope.can.includes(permission) &&
    scope.prefixes.includes("") &&
    (namespace === undefined || new NamespaceSet(scope.namespaces).has(namespace)));

/** True if a token may change the members, the leader and the settings of namespaces. */
export const canManage = (scope: TokenScope | null): boolean => allows(scope, "admin");

/** True if a token may read the metrics and the cluster status of a namespace, or of any that it names. */
export const canMonitor = (scope: TokenScope | null, namespace?: string): boolean =>
  allows(scope, "monitor", namespace) || allows(scope, "admin", namespace);

/** Completes the sentence "This token has …". */
export function describeScope({ can, namespaces, prefixes, expiresMs }: TokenScope): string {
  const keys = prefixes.includes("")
    ? "all keys"
    : `keys with the prefix ${prefixes.map(toVisibleText).join(" or ")}`;
  const place = namespaces.includes("*") ? "all namespaces" : namespaces.join(", ");
  const noun = can.length === 1 ? "permission" : "permissions";
  return `the ${can.join(", ")} ${noun} for ${keys} in ${place}, until ${formatTime(expiresMs)}`;
}
