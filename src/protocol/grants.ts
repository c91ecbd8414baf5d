import { type AccessVars, parseAccessVars } from "./secrets.ts";

/**
 * A WebSocket stays open while its replica is quiescent, also when the secrets of the store are
 * replaced. So an edge tells the replica with each socket by which secret its client was
 * authenticated: the grant. It is a digest that only the secret itself can produce, and does not
 * reveal it.
 */
export interface Grants {
  /** The grants of the root tokens, in the order of the tokens. */
  readonly ofRootTokens: readonly string[];
  /** The grants of scoped tokens, in the order of their keys. */
  readonly ofScopedTokens: readonly string[];
}

/** The grant of a service binding with props, which depends on no secret. */
export const bindingGrant = "binding";

/**
 * Returns the grants of the present secrets; null if the store is open.
 *
 * @throws Error that names an invalid environment variable.
 */
export async function readGrants(vars: AccessVars): Promise<Grants | null> {
  const secrets = parseAccessVars(vars);
  if (secrets === null) return null;
  const { rootTokens, tokenKeys } = secrets;
  const grantsOf = (all: readonly string[], use: string): Promise<readonly string[]> =>
    Promise.all(all.map((secret) => digest(secret, `quorumkv grant of ${use}`)));
  return {
    ofRootTokens: await grantsOf(rootTokens, "a root token"),
    ofScopedTokens: await grantsOf(tokenKeys ?? rootTokens, "scoped tokens"),
  };
}

async function digest(secret: string, text: string): Promise<string> {
  const encoder = new TextEncoder();
  const algorithm = { name: "HMAC", hash: "SHA-256" };
  const key = await crypto.subtle.importKey("raw", encoder.encode(secret), algorithm, false, [
    "sign",
  ]);
  const bytes = new Uint8Array(await crypto.subtle.sign("HMAC", key, encoder.encode(text)));
  return bytes.toBase64();
}
