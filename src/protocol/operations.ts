/**
 * The operations of the HTTP API that the CLI, the dashboard and the administration library call, by their id in the
 * OpenAPI document. test/openapi/operations.test.ts compares each row with the server.
 *
 * The public client does not import this table, because its bundle would contain every row.
 */
import type { BodyOf, JsonBodies } from "./bodies.ts";

/**
 * - `read` changes no data, so a lost response leaves no outcome unknown. Some requests with POST count as reads.
 * - `write` is retried after a lost response only if the store can recognise the retry.
 * - `idempotent` is a write whose copy does no harm, however late it arrives.
 */
type Effect = "read" | "write" | "idempotent";

type Method = "GET" | "PUT" | "POST" | "DELETE";

/** The fields of the responses of an operation. */
export type FieldOf<Id extends keyof JsonBodies> = KeysOf<BodyOf<Id>> & string;

type KeysOf<Body> = Body extends unknown ? keyof Body : never;

/** `field` is in every usual response. A body without it was cut off or replaced on its way. */
type Rows = {
  readonly [Id in keyof JsonBodies]?: readonly [Method, path: string, Effect, field: FieldOf<Id>];
} & Readonly<Record<string, readonly [Method, path: string, Effect, field?: string]>>;

/** Their paths are below `/v1`. */
export const storeOperations = {
  listNamespaces: ["GET", "/ns", "read", "namespaces"],
  listBackedUpNamespaces: ["GET", "/backups", "read", "namespaces"],
  getStoreStatus: ["GET", "/status", "read", "namespaces"],
  listLeftRegions: ["GET", "/left-regions", "read", "regions"],
  leaveRegion: ["PUT", "/left-regions/{region}", "write", "regions"],
  allowRegion: ["DELETE", "/left-regions/{region}", "write", "regions"],
  // The store keeps nothing, so a token whose response was lost does no harm.
  createToken: ["POST", "/tokens", "read", "token"],
  listRevokedTokens: ["GET", "/tokens", "read", "revoked"],
  revokeToken: ["DELETE", "/tokens/{id}", "idempotent"],
} as const satisfies Rows;

/** Their paths are below `/v1/ns/{namespace}`. */
export const namespaceOperations = {
  getNamespace: ["GET", "", "read", "namespace"],
  createNamespace: ["PUT", "", "write", "namespace"],
  deleteNamespace: ["DELETE", "", "write"],
  compactNamespace: ["POST", "/compact", "read", "replicas"],

  getKey: ["GET", "/keys/{key}", "read"],
  putKey: ["PUT", "/keys/{key}", "write"],
  deleteKey: ["DELETE", "/keys/{key}", "write"],
  listKeys: ["GET", "/keys", "read", "keys"],
  deleteKeys: ["DELETE", "/keys", "write", "deleted"],
  transact: ["POST", "/txn", "write", "revision"],
  getMany: ["POST", "/get", "read", "keys"],
  watch: ["GET", "/watch", "read", "revision"],

  // At worst, a retry grants a second lease, which expires unused.
  grantLease: ["POST", "/leases", "idempotent", "lease"],
  getLease: ["GET", "/leases/{id}", "read", "lease"],
  keepLeaseAlive: ["PUT", "/leases/{id}", "idempotent", "lease"],
  revokeLease: ["DELETE", "/leases/{id}", "write", "deleted"],

  getHistory: ["GET", "/history", "read", "keep"],
  keepHistory: ["PUT", "/history", "write", "keep"],
  export: ["GET", "/export", "read"],
  import: ["POST", "/import", "write", "imported"],

  listBackups: ["GET", "/backups", "read", "backups"],
  // If the first response is lost, another backup begins. Each later part is written once.
  createBackup: ["POST", "/backups", "idempotent", "id"],
  continueBackup: ["POST", "/backups/{id}", "idempotent", "id"],
  getBackup: ["GET", "/backups/{id}", "read", "files"],
  deleteBackup: ["DELETE", "/backups/{id}", "idempotent"],
  getBackupFile: ["GET", "/backups/{id}/{file}", "read"],

  getCluster: ["GET", "/cluster", "read", "replicas"],
  getTop: ["GET", "/cluster/top", "read", "reads"],
  checkCluster: ["POST", "/cluster/check", "read", "intact"],
  handOver: ["POST", "/cluster/leader", "write", "leader"],
  getMembers: ["GET", "/cluster/members", "read", "members"],
  addMember: ["POST", "/cluster/members", "write", "members"],
  removeMember: ["DELETE", "/cluster/members/{id}", "write", "members"],
  optimizeCluster: ["POST", "/cluster/optimize", "write", "next"],
  rebuild: ["POST", "/cluster/rebuild", "write", "members"],
} as const satisfies Rows;
