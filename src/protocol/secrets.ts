/** The secrets of access control. `npm run docs` copies these comments to docs/reference/settings.md. */
export interface AccessVars {
  /**
   * The access token with all permissions. At least 32 characters.
   * @default the store refuses HTTP requests, and bindings without `props`, unless it is
   * [open](docs/guides/access-control.md#open-stores)
   * @category Secrets
   */
  readonly KV_ROOT_TOKEN?: string;
  /**
   * The key that signs all other access tokens. At least 32 characters. Requires `KV_ROOT_TOKEN`.
   * @default the key is derived from the root token
   * @category Secrets
   */
  readonly KV_TOKEN_KEYS?: string;
}

export interface AccessSecrets {
  readonly rootTokens: readonly string[];
  /** The keys of scoped tokens; null if they are derived from the root tokens. */
  readonly tokenKeys: readonly string[] | null;
}

/** 32 random characters cannot be guessed, also not from a token that was signed with them. */
const minSecretLength = 32;
const maxSecrets = 2;

/**
 * Parses the secrets; null if the store is open.
 *
 * @throws Error that names an invalid environment variable. An empty one is invalid too: a store
 * must not be open by mistake.
 */
export function parseAccessVars(vars: AccessVars): AccessSecrets | null {
  const { KV_ROOT_TOKEN: roots, KV_TOKEN_KEYS: keys } = vars;
  if (roots === undefined) {
    if (keys === undefined) return null;
    throw new Error("KV_TOKEN_KEYS has no effect without a KV_ROOT_TOKEN: set both or none");
  }
  return {
    rootTokens: parseSecrets("KV_ROOT_TOKEN", roots),
    tokenKeys: keys === undefined ? null : parseSecrets("KV_TOKEN_KEYS", keys),
  };
}

function parseSecrets(name: string, text: string): readonly string[] {
  const secrets = text.split(",").map((secret) => secret.trim());
  const isValid = secrets.every(
    (secret) => secret.length >= minSecretLength && /^[!-~]+$/.test(secret),
  );
  if (isValid && secrets.length <= maxSecrets) return secrets;
  throw new Error(
    `${name} must be a secret of at least ${minSecretLength} characters of ASCII without spaces and commas, or ${maxSecrets} of them separated by a comma`,
  );
}
