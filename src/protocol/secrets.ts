/** The secrets of access control: see docs/reference/settings.md. */
export interface AccessVars {
  /** One or two tokens with all permissions, separated by a comma. Without it, the store refuses requests unless it is opened explicitly. */
  readonly KV_ROOT_TOKEN?: string;
  /** One or two keys of scoped tokens, separated by a comma. The first one signs. */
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
