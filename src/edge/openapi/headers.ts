/** Request headers of the API, besides `Content-Type`. */
export const requestHeaders = {
  "If-Match":
    "write, or return the value, only if the key has the value with this ETag, or any value for *",
  "If-None-Match":
    "on a write only *: write if the key has no value; on a read: return 304 if the key has the value with this ETag",
  "Idempotency-Key":
    "unique id of this write: a retry with the same id and the same permissions only returns the first response",
  "KV-Request-Id": "unique id of this write, by which a retry with retry_floor is recognized",
  "KV-Sequence":
    "KV-Sequence of a response of the last 5 s; stops an attempt that arrives long after its retry",
  "KV-Lock-Id": "unique id of this holder of a lock, by which a retry learns that it has the lock",
  "KV-Metadata": "JSON to store with the value, in ASCII, at most 1024 bytes",
  "KV-Bookmark": "bookmark of an earlier response, for consistency=session",
  "KV-Consistency": "consistency level; an alternative to the parameter consistency",
  "Cache-Control":
    "stale-if-error=SECONDS or stale-if-error=any is an alternative to the parameter stale_if_error; other directives have no effect",
  "Last-Event-ID": "return changes after this revision; takes precedence over lastEventId and from",
  Accept: "application/x-ndjson streams all keys of the range",
  Prefer:
    "respond-async returns 202 after the first part of a large backup; return=minimal omits the largest values of several keys, until 256 KiB remain",
  Upgrade: "websocket sends the events over a WebSocket",
} as const;

export type RequestHeader = keyof typeof requestHeaders;

export const readHeaders = ["KV-Consistency", "KV-Bookmark", "Cache-Control"] as const;
export const requestIdHeaders = ["KV-Request-Id", "KV-Sequence"] as const;
export const retryHeaders = ["Idempotency-Key", ...requestIdHeaders] as const;

/** Response headers that browsers show to pages of other origins. */
export const responseHeaders = {
  ETag: "revision that wrote the value, in quotes",
  "KV-Revision":
    "revision of the value or write; if there is neither, the current revision of the namespace",
  "KV-Create-Revision": "revision that created the key, which has had a value since then",
  "KV-Version": "number of writes to the key since it was created",
  "KV-Deleted": "1 if the key had a value, 0 if not",
  "KV-Metadata": "JSON stored with the value",
  "KV-Expires": "time at which the value expires, as Unix time in seconds",
  "KV-Lease": "id of the lease that the value is attached to",
  "KV-Replaced":
    "time at which the value was replaced or deleted, as Unix time in seconds; only if an older revision is read",
  "KV-Bookmark": "bookmark of the state shown, for later reads with consistency=session",
  "KV-Consistency": "consistency level of the response: the requested level or a stronger one",
  "KV-Staleness-Ms": "maximum age of the state shown, in ms; absent if unknown",
  "KV-Cache": "for a bounded read: hit if the edge cache served it, otherwise miss",
  "KV-Sequence":
    "number of writes that the namespace has executed, for retry_floor; only after a KV-Request-Id",
  "KV-Served-By": "region, role and id of the replica that responded",
  "Idempotency-Replayed":
    "true if this is the response to an earlier request with the same Idempotency-Key",
  "Retry-After": "seconds to wait before the next attempt",
  "Server-Timing":
    "time in the Worker, in ms, as edge;dur=12; then its parts token, search and commit, and the number of attempts, where they apply",
  Date: "time of the response, by which a client can correct its clock for time_floor; absent through a service binding",
  Location: "path of the same request at the leader",
} as const;
