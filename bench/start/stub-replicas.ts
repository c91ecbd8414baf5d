import type {
  ClientBatch,
  ClientBatchResult,
  ClientRequest,
  ClientResult,
} from "../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";

const leader = "1";
const value = new TextEncoder().encode("value");

function resultOf(request: ClientRequest): ClientResult {
  switch (request.type) {
    case "get":
      if (request.key.startsWith("revoked/")) return { type: "absent", revision: 2 };
      return {
        type: "value",
        value,
        size: value.byteLength,
        contentType: null,
        createRevision: 1,
        modRevision: 1,
        version: 1,
        metadata: null,
        expiresMs: null,
        lease: null,
        large: null,
      };
    case "put":
      return { type: "put", created: false, revision: 2 };
    case "outcome":
      return { type: "outcome", result: null };
    // The revoked tokens, as release 0.4 reads them.
    case "list":
      return { type: "listed", items: [], rest: null, revision: 1, isKept: false };
    default:
      throw new Error(`the stub replicas do not know ${request.type}`);
  }
}

/** Responds to a batch of client requests as a replica of a group in which every key has a value, and no token is revoked. */
export function respondToBatch(replica: string, body: Uint8Array): Uint8Array<ArrayBuffer> {
  const { version, requests } = fromBytes<ClientBatch>(body);
  return toBytes({
    version,
    results: requests.map(resultOf),
    servedBy: {
      replica,
      region: "local",
      role: replica === leader ? "leader" : "follower",
      term: 1,
      epoch: 1,
    },
    leader,
    sequence: 1,
    revision: 2,
  } satisfies ClientBatchResult);
}
