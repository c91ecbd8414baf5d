/** Reads the claims of a JSON Web Token, without a check of its signature. Returns null for any other text. */
export function claimsOf(token: string): Readonly<Record<string, unknown>> | null {
  const [, claims = "", ...rest] = token.split(".");
  try {
    const text = new TextDecoder().decode(Uint8Array.fromBase64(claims, { alphabet: "base64url" }));
    const isToken = rest.length === 1 && /^\s*\{/.test(text);
    return isToken ? (JSON.parse(text) as Record<string, unknown>) : null;
  } catch {
    return null;
  }
}
