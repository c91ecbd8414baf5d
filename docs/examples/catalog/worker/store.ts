/** Clients for the store. The `props` of each binding grant only the permissions that its client needs. */
import { env, exports } from "cloudflare:workers";
import { QuorumKV } from "quorumkv";
import { Namespaces } from "quorumkv/namespaces";

/** A tenant with its clients, for one request or cron event. */
export interface Tenant {
  readonly id: string;
  /** The tenant's own namespace: its products and webhooks. */
  readonly kv: QuorumKV;
  /** The namespace for all tenants: their accounts, and the pointers of the webhooks' scheduler. */
  readonly shared: QuorumKV;
}

export const namespaceOf = (tenantId: string): string => `tenant-${tenantId}`;

function open(namespace: string, request?: Request): QuorumKV {
  // The store denies this binding every other namespace, even if the application has a bug.
  const binding = exports.Store({ props: { namespace, can: ["read", "write"] } });
  // cf is the visitor's location, by which the store finds the nearest replica.
  return new QuorumKV(binding, { namespace, cf: request?.cf, timeout: env.CLIENT_TIMEOUT });
}

export const openShared = (request?: Request): QuorumKV => open("shared", request);

export function openTenant(id: string, request?: Request): Tenant {
  return { id, kv: open(namespaceOf(id), request), shared: openShared(request) };
}

/** Does nothing if the namespace exists. With `REGIONS = "auto"`, the origin of the request decides the regions. */
export async function createNamespace(tenantId: string, request: Request): Promise<void> {
  const namespace = namespaceOf(tenantId);
  const binding = exports.Store({ props: { namespace, can: ["admin"] } });
  await new Namespaces(binding, { cf: request.cf, timeout: "30s" }).create(namespace);
}

/** Returns the changes of a tenant's keys after the revision `from`, as a stream for an `EventSource`. */
export function forwardWatch(
  tenantId: string,
  { prefix, from }: { prefix: string; from: number },
  request: Request,
): Promise<Response> {
  const namespace = namespaceOf(tenantId);
  const binding = exports.Store({ props: { namespace, prefix, can: ["watch"] } });
  const headers = new Headers({ Accept: "text/event-stream" });
  // A browser that reconnects sends this header, and so misses no change.
  const lastEventId = request.headers.get("Last-Event-ID");
  if (lastEventId !== null) headers.set("Last-Event-ID", lastEventId);
  const url = `http://store/v1/ns/${namespace}/watch?prefix=${prefix}&from=${from}`;
  return binding.fetch(url, { headers, cf: request.cf, signal: request.signal });
}
