import { lazy } from "../../lazy.ts";
import { isExpired } from "./invalid-token.ts";
import { type AccessKeys, digestOf } from "./keys.ts";
import type { Principal } from "../permissions/principal.ts";

/** Only scoped tokens need the libraries jose and zod. */
const loadScopedTokens = lazy(() => import("./tokens.ts"));

/** The most tokens whose verification an isolate remembers. */
const maxVerified = 1000;

/** Verifies tokens. Remembers those that it has accepted, so that most checks need no signature. */
export class TokenVerifier {
  readonly #keys: AccessKeys;
  readonly #verified = new Map<string, Principal>();

  constructor(keys: AccessKeys) {
    this.#keys = keys;
  }

  /** @throws InvalidToken */
  async verify(token: string): Promise<Principal> {
    const known = this.#verified.get(token);
    if (known !== undefined && !isExpired(known)) return known;
    const principal = (await this.verifyRootToken(token)) ?? (await this.#verifyScopedToken(token));
    if (this.#verified.size >= maxVerified) this.#verified.clear();
    this.#verified.set(token, principal);
    return principal;
  }

  /**
   * Returns null for any other token. Compares digests, so that the time taken does not reveal how much of the
   * token is right.
   */
  async verifyRootToken(token: string): Promise<Principal | null> {
    const digest = await digestOf(token);
    const differences = this.#keys.rootDigests.map((root) =>
      root.reduce((difference, byte, i) => difference | (byte ^ digest[i]!), 0),
    );
    const grant = this.#keys.grants.ofRootTokens[differences.indexOf(0)];
    if (grant === undefined) return null;
    return { id: "root", credential: "token", scope: null, expiresMs: null, grant };
  }

  async #verifyScopedToken(token: string): Promise<Principal> {
    const { verifyScopedToken } = await loadScopedTokens();
    return verifyScopedToken(this.#keys, token);
  }
}
