import type { Connection } from "../../client/connection.ts";
import { readJson, sendForJson } from "./read.ts";

export interface TokenRequest {
  readonly name?: string;
  readonly namespaces: readonly string[];
  readonly prefixes: readonly string[];
  readonly can: readonly string[];
  readonly ttl: string;
}

export interface NewToken {
  readonly token: string;
  readonly id: string;
}

export function createToken(root: Connection, wanted: TokenRequest): Promise<NewToken> {
  const body = JSON.stringify(wanted);
  // The store keeps nothing, so a token whose response was lost does no harm.
  return sendForJson(root, { method: "POST", path: "/tokens", body, isWrite: false });
}

export async function listRevoked(root: Connection, signal: AbortSignal): Promise<string[]> {
  const { revoked } = await readJson<{ revoked: { id: string }[] }>(root, "/tokens", signal);
  return revoked.map(({ id }) => id);
}

export async function revokeToken(root: Connection, id: string): Promise<void> {
  const path = `/tokens/${encodeURIComponent(id)}`;
  await root.send({ method: "DELETE", path, isWrite: true, isIdempotent: true });
}
