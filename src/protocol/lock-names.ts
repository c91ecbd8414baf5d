import { sha256 } from "@noble/hashes/sha2.js";

/**
 * Returns the name of a lock or its holder in commands: 16 bytes in base64url. A lease id contains two names and a token,
 * and must fit into paths, headers and the 64 characters that a transaction accepts.
 *
 * Web Crypto would not do, because the leader cannot await between a decision and its proposal.
 */
export const toLockName = (text: string): string =>
  sha256(new TextEncoder().encode(JSON.stringify(text)))
    .subarray(0, 16)
    .toBase64({ alphabet: "base64url", omitPadding: true });
