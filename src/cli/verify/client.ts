import { QuorumKVError } from "../../client/error.ts";
import type { QuorumKV } from "../../client/quorumkv.ts";
import type { Operation, OperationStatus } from "../../linearizability/operation.ts";
import { isolateIn } from "./isolates.ts";
import type { Recording, RequestKind, WeakRead } from "./recording.ts";
import { type Request, type Response, send } from "./request.ts";

/** Returns a client that retries no failed request, since each attempt is an operation of its own. */
export type Connect = (onHeaders: (headers: Headers) => void) => QuorumKV;

/** A client that sends one request at a time, and records its result. */
export class RecordingClient {
  readonly #name: string;
  readonly #kv: QuorumKV;
  readonly #recording: Recording;
  /** The last known revision of each key, 0 for an absent one. */
  readonly #revisions = new Map<string, number>();
  #sent = 0;
  /** The isolate that has responded to the current request. */
  #isolate: string | undefined;

  constructor(name: string, connect: Connect, recording: Recording) {
    this.#name = name;
    this.#kv = connect((headers) => (this.#isolate = isolateIn(headers.get("Server-Timing"))));
    this.#recording = recording;
  }

  /**
   * Sends a request. Returns its error if a later one can succeed.
   *
   * @throws QuorumKVError for any other error, such as a missing right.
   */
  async request(key: string, kind: RequestKind): Promise<QuorumKVError | null> {
    const request = this.#createRequest(key, kind);
    this.#isolate = undefined;
    const call = nowNs();
    const { response, error } = await attempt(send(this.#kv, key, request));
    const end = nowNs();
    const { found, ...result } = response;
    const common = { client: this.#name, key, call, return: end, status: statusOf(error) };
    this.#record({ ...common, ...request, ...result } as Operation | WeakRead);
    this.#recording.timings.push({
      kind,
      startMs: call / 1e6,
      ms: error === null ? (end - call) / 1e6 : null,
      isolate: this.#isolate,
      isFirstOfClient: this.#sent === 1,
    });
    if (error !== null) {
      this.#recording.addError(error.code);
      return error;
    }
    if (found !== undefined) this.#recording.found.push({ ...found, key });
    this.#learn(key, request, response);
    return null;
  }

  #createRequest(key: string, kind: RequestKind): Request {
    const value = `${this.#name}-${++this.#sent}`;
    switch (kind) {
      case "put":
        return { op: "put", input: value };
      case "cas":
        return { op: "cas", input: { from_rev: this.#revisions.get(key) ?? 0, to: value } };
      case "delete":
        return { op: "delete" };
      default:
        return { op: "get", level: kind };
    }
  }

  #record(operation: Operation | WeakRead): void {
    const isWeak = "level" in operation && (operation.level as string) !== "linearizable";
    if (isWeak) this.#recording.weakReads.push(operation);
    else this.#recording.operations.push(operation);
  }

  /** Notes the revision that the next compare-and-swap expects. */
  #learn(key: string, request: Request, { output, rev = 0 }: Response): void {
    const isStale = request.op === "get" && request.level !== "linearizable";
    // A refused compare-and-swap does not show the revision.
    const isRefused = request.op === "cas" && output === false;
    if (!isStale && !isRefused) this.#revisions.set(key, request.op === "delete" ? 0 : rev);
  }
}

interface Attempt {
  readonly response: Response;
  readonly error: QuorumKVError | null;
}

/** @throws QuorumKVError for an error that no retry would remove. */
async function attempt(sent: Promise<Response>): Promise<Attempt> {
  try {
    return { response: await sent, error: null };
  } catch (error) {
    if (error instanceof QuorumKVError && isTransient(error)) return { response: {}, error };
    throw error;
  }
}

/** True if a later request can succeed. */
export const isTransient = ({ retryable, outcome }: QuorumKVError): boolean =>
  retryable || outcome === "unknown";

function statusOf(error: QuorumKVError | null): OperationStatus {
  if (error === null) return "ok";
  return error.outcome === "unknown" ? "info" : "fail";
}

/** The time of one monotonic clock, in ns. */
const nowNs = (): number => Math.round(performance.now() * 1e6);
