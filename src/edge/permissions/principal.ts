import { containsRange, type KeyRange, prefixRange } from "../../kv/key-range.ts";
import { NamespaceSet } from "../../protocol/namespace-set.ts";

/** The most items in each list of a token or of props. */
export const maxScopeItems = 64;

/** `write` includes `append`. No other right implies another. */
export const rights = ["read", "write", "append", "watch", "admin", "monitor"] as const;

export type Right = (typeof rights)[number];

/** The sender of a request. */
export interface Principal {
  /**
   * Identifies the token or binding in rate limits, without revealing a secret. Empty in an open store. Logs and traces
   * use `describeCaller`.
   */
  readonly id: string;
  /** The claim `token_name` of an access token. It matches `tokenNamePattern`. */
  readonly name?: string | undefined;
  /** The source of the rights. */
  readonly credential: "token" | "binding";
  /** Null for a root token, which has all rights. */
  readonly scope: Scope | null;
  /** The end of the token, in ms since 1970; null if it has none. */
  readonly expiresMs: number | null;
  /** The Unix time in ms at which an access token was created, if it has the claim `created_ms`. */
  readonly createdMs?: number | undefined;
  /** See src/protocol/grants.ts; null in an open store. */
  readonly grant: string | null;
}

/** The identity of a request's sender. It is known even if the token is refused. */
export type Caller = Pick<Principal, "id" | "name" | "credential"> &
  Partial<Pick<Principal, "scope">>;

/** Names a caller in logs and traces. The id of a binding is left out: its props can contain personal data. */
export function describeCaller({ id, name, credential, scope }: Caller): string {
  if (credential === "binding") return "binding";
  if (scope === null) return id === "" ? "anonymous client" : "root token";
  return name === undefined ? `token ${id}` : `token ${id} (${name})`;
}

/** The rights of a scoped token, or of a service binding with props. */
export interface Scope {
  readonly namespaces: NamespaceSet;
  readonly ranges: readonly KeyRange[];
  readonly can: ReadonlySet<Right>;
}

export interface ScopeFields {
  readonly namespaces: readonly string[];
  readonly prefixes: readonly string[];
  readonly can: readonly Right[];
}

export const toScope = ({ namespaces, prefixes, can }: ScopeFields): Scope => ({
  namespaces: new NamespaceSet(namespaces),
  ranges: prefixes.map(prefixRange),
  can: new Set(can),
});

/** A right that an operation requires. */
export interface Need {
  readonly right: Right;
  /** Another right that is enough instead. */
  readonly orRight?: Right;
  /** The keys that it concerns; null if the right for any keys of the namespace is enough. */
  readonly range: KeyRange | null;
  /** True if only a lease makes the operation need all keys. */
  readonly isForLease?: true;
}

export const isMet = (scope: Scope, need: Need): boolean =>
  hasRight(scope, need) &&
  (need.range === null || scope.ranges.some((own) => containsRange(own, need.range!)));

/** True if a scope has the right for some keys. */
export const hasRight = ({ can }: Scope, { right, orRight = right }: Need): boolean =>
  can.has(right) || can.has(orRight);
