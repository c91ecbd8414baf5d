/** The settings and the API key of each tenant, in the namespace `shared`. Only the operator changes them. */
import type { QuorumKV } from "quorumkv";
import { collection } from "quorumkv/collection";
import { z } from "zod";

export const TenantId = z
  .string()
  .regex(
    /^[a-z\d](?:[a-z\d-]{0,38}[a-z\d])?$/,
    "a tenant id has 1 to 40 of a-z, 0-9 and -, with no - at either end",
  );

export const Settings = z.strictObject({
  // The page loads all products at once.
  maxProducts: z.int().min(0).max(1000),
  // If tenants could set this, they could make the Worker call any address.
  webhookUrl: z.url({ protocol: /^https?$/ }).nullable(),
});
export type Settings = z.infer<typeof Settings>;

const Account = z.object({ ...Settings.shape, keyHash: z.string().nullable() });
const accounts = collection("accounts", Account, { strict: true });

export async function saveSettings(
  shared: QuorumKV,
  tenantId: string,
  settings: Settings,
): Promise<void> {
  await accounts(shared).update(tenantId, (old) => ({ keyHash: null, ...old, ...settings }));
}

export function readSettings(shared: QuorumKV, tenantId: string): Promise<Settings | null> {
  return accounts(shared).get(tenantId);
}

/** Returns the tenant's new API key, or null for an unknown tenant. The store keeps only the key's hash. */
export async function replaceKey(shared: QuorumKV, tenantId: string): Promise<string | null> {
  const apiKey = crypto.randomUUID();
  const keyHash = await sha256(apiKey);
  const account = await accounts(shared).update(tenantId, (old) => old && { ...old, keyHash });
  return account && apiKey;
}

/**
 * Returns the tenant's settings if the API key is right, and otherwise null. Every request needs this read, so it is
 * cached: a new key or quota takes effect within five seconds.
 */
export async function authenticate(
  shared: QuorumKV,
  tenantId: string,
  apiKey: string,
): Promise<Settings | null> {
  const account = await accounts(shared.cached("5s")).get(tenantId);
  return account?.keyHash === (await sha256(apiKey)) ? account : null;
}

/** Compare secrets by their hashes, so that the duration of the comparison reveals nothing about them. */
export async function sha256(text: string): Promise<string> {
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  return new Uint8Array(hash).toHex();
}
