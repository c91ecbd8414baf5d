import type { ApiOperation } from "../operation.ts";
import { type ProblemCode, problemKinds } from "../../base/problem.ts";

type Codes = readonly ProblemCode[];

/** Returns the errors with which an operation can respond, in the order of `problemKinds`. */
export function errorsOf(operation: ApiOperation): Codes {
  const codes = new Set([...impliedErrors(operation), ...(ownErrors[operation.id] ?? [])]);
  return (Object.keys(problemKinds) as ProblemCode[]).filter((code) => codes.has(code));
}

const noReplica: Codes = ["unavailable", "no_leader", "overloaded"];

/** The errors that follow from the method, path, parameters and headers of an operation. */
function impliedErrors(operation: ApiOperation): Codes {
  const {
    method,
    path,
    needs,
    body,
    query = [],
    headers = [],
    isRead = method === "GET",
  } = operation;
  // Only operations on the data of a namespace have a consistency level.
  const isForData = query.includes("consistency");
  const rules: readonly (readonly [applies: boolean, codes: Codes])[] = [
    [true, ["origin_not_allowed", "rate_limited", "internal_error"]],
    [needs.length > 0, ["bad_parameter", "unauthorized", "forbidden", "misconfigured"]],
    // The check for a revoked token reads from replicas.
    [needs.length > 0, ["unavailable"]],
    [path.includes("{namespace}") || query.includes("ns"), ["bad_namespace"]],
    [path.includes("{key}"), ["bad_key", "key_too_long"]],
    [path.includes("/replicas/"), ["replica_not_found"]],
    [path.includes("/leases/"), ["lease_not_found"]],
    [path.includes("/backups/"), ["backup_not_found"]],
    [path.includes("/cluster"), ["namespace_not_found"]],
    [isForData, [...noReplica, "bad_bookmark"]],
    [isForData && !isRead, ["namespace_not_found", "outcome_unknown"]],
    [!isRead, ["unsupported_condition", "unsupported_header"]],
    [query.includes("prefix"), ["bad_key", "key_too_long"]],
    [query.includes("cursor"), ["bad_cursor"]],
    [query.includes("revision") || query.includes("from"), ["future_revision", "compacted"]],
    [query.includes("time_floor"), ["bad_time_floor"]],
    [query.includes("at"), ["compacted"]],
    [query.includes("lease"), ["lease_not_found"]],
    [headers.includes("If-Match"), ["bad_condition", "precondition_failed"]],
    [headers.includes("KV-Metadata"), ["bad_metadata"]],
    [
      headers.includes("Idempotency-Key"),
      [
        "bad_idempotency_key",
        "idempotency_key_reused",
        "result_forgotten",
        "retry_after_restore",
        "retry_with_other_permissions",
      ],
    ],
    [body !== undefined, ["bad_body"]],
    [body === "bytes", ["bad_content_type", "value_too_large", "storage_full"]],
    [typeof body === "object", ["body_too_large"]],
  ];
  return rules.flatMap(([applies, codes]) => (applies ? codes : []));
}

const largeValue: Codes = ["too_many_uploads", "upload_lost"];
const keysInBody: Codes = ["bad_key", "key_too_long"];
const valuesInBody: Codes = [
  ...keysInBody,
  "bad_content_type",
  "bad_metadata",
  "value_too_large",
  "storage_full",
];
const leaderChange: Codes = ["replica_not_found", "no_leader", "not_ready", "outcome_unknown"];
const memberChange: Codes = [...leaderChange, "membership_conflict"];
const namespaceChange: Codes = [...noReplica, "namespace_not_found", "outcome_unknown"];

/** The other errors, by the id of the operation. */
const ownErrors: Readonly<Record<string, Codes>> = {
  getKey: ["key_not_found"],
  getKeyAtReplica: ["key_not_found"],
  putKey: [...largeValue, "key_locked"],
  putKeyAtReplica: [...largeValue, "key_locked"],
  append: ["append_out_of_order"],
  getMany: keysInBody,
  getKeyHistory: ["compacted", "future_revision", "not_ready"],
  transact: [
    ...valuesInBody,
    "precondition_failed",
    "lease_not_found",
    "not_a_number",
    "out_of_range",
    "out_of_bounds",
    "key_locked",
    "too_many_keys",
    "append_out_of_order",
    "response_too_large",
    "response_discarded",
  ],
  grantLease: ["too_many_leases", "storage_full"],
  lock: ["lock_held", "not_a_lock", "too_many_leases", "precondition_failed"],
  renewLock: ["precondition_failed"],
  unlock: ["precondition_failed"],
  listNamespaces: noReplica,
  getNamespace: [...noReplica, "namespace_not_found"],
  createNamespace: [...namespaceChange, "membership_conflict", "not_ready"],
  deleteNamespace: [...namespaceChange, "not_ready", "backup_locked"],
  compactNamespace: namespaceChange,
  createToken: keysInBody,
  listRevokedTokens: noReplica,
  revokeToken: [...noReplica, "outcome_unknown"],
  export: ["namespace_not_found"],
  import: [
    ...valuesInBody,
    ...largeValue,
    "backup_not_found",
    "backup_damaged",
    "key_locked",
    "membership_conflict",
    "restore_in_progress",
    "restore_lost",
    "revisions_exhausted",
    "too_many_leases",
    "wrong_piece",
    "overwrite_required",
    "history_not_kept",
  ],
  createBackup: [...noReplica, "namespace_not_found", "backup_not_found"],
  continueBackup: [...noReplica, "namespace_not_found"],
  getBackup: ["backup_damaged"],
  deleteBackup: ["backup_locked"],
  getBackupFile: ["backup_damaged"],
  getMembers: ["no_leader"],
  handOver: leaderChange,
  addMember: memberChange,
  removeMember: memberChange,
  optimizeCluster: [...memberChange, "precondition_failed"],
  rebuild: [
    "replica_not_found",
    "membership_conflict",
    "revisions_exhausted",
    "not_ready",
    "outcome_unknown",
  ],
  listLeftRegions: noReplica,
  leaveRegion: [...noReplica, "outcome_unknown"],
  allowRegion: [...noReplica, "outcome_unknown"],
  getProblem: ["route_not_found"],
};
