import { rootCause } from "../../client/error.ts";
import type { Io } from "../io.ts";

/** Errors of a connection that was never made, so that no request was sent. */
const reasons: Readonly<Record<string, string>> = {
  EAI_AGAIN: "the host name cannot be resolved at present",
  ECONNREFUSED: "nothing listens there",
  EHOSTUNREACH: "the host is unreachable",
  ENETUNREACH: "the network is unreachable",
  ENOTFOUND: "the host name is unknown",
  UND_ERR_CONNECT_TIMEOUT: "the host does not respond",
};

/** The codes of OpenSSL for certificates, such as `CERT_HAS_EXPIRED`. */
const certificateCode = /CERT|VERIFY/;

/** A proxy has not passed a request on. The message names the proxy, without its credentials. */
export class ProxyError extends Error {
  static readonly code = "PROXY_FAILED";
  readonly code = ProxyError.code;
}

/** Explains an error of `fetch` that shows that no request was sent. Returns undefined for other errors. */
export function describeUnsent(error: unknown): string | undefined {
  const { code, message } = rootCause(error);
  const isUnsent = code === ProxyError.code || certificateCode.test(code);
  return reasons[code] ?? (isUnsent ? message : undefined);
}

/**
 * Returns a `fetch` that reports at once if there is no store at the URL. The client would repeat the
 * request for a while, which helps only if a store has responded before.
 */
export function reachStore(fetch: Io["fetch"], url: string, advice: string): Io["fetch"] {
  let hasResponded = false;
  return async (...request) => {
    try {
      const response = await fetch(...request);
      hasResponded = true;
      return response;
    } catch (error) {
      const reason = describeUnsent(error);
      if (reason === undefined) throw new Error(reasonOf(error), { cause: error });
      const problem = {
        code: "connection_failed",
        outcome: "not_applied",
        retryable: hasResponded,
        detail: `cannot connect to ${url}: ${reason}${hasResponded ? "" : advice}`,
      };
      return Response.json(problem, { status: 503 });
    }
  };
}

/** Explains why a request got no response. */
export function reasonOf(error: unknown): string {
  const { code, message } = rootCause(error);
  return reasons[code] ?? message;
}
