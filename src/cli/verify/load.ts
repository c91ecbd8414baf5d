import { pause } from "../../client/time.ts";
import { maxTimeoutMs } from "../../protocol/limits.ts";
import { type Connect, RecordingClient } from "./client.ts";
import type { Recording, RequestKind } from "./recording.ts";

/**
 * The requests of a client to one key, before it goes on to the next. A read follows each write, and shows
 * whether the write was lost.
 */
const round: readonly RequestKind[] = [
  "put",
  "linearizable",
  "session",
  "cas",
  "linearizable",
  "bounded",
  "any",
  "put",
  "linearizable",
  "delete",
];

/** The clients begin at different places of the round, this many requests apart. */
const clientOffset = 3;

/** Enough for conflicts, and few for a rate limit. */
const clientCount = 8;

/** The number of keys at a time: two clients compete for each. */
const keyCount = 4;

/** The number of requests after which other keys follow. The more operations a key has, the longer is the search. */
const requestsPerKeys = 200;

/** The pause of a client after a failure. It doubles with each further one. */
const backoff = { minMs: 250, maxMs: 5000 } as const;

export interface Load {
  /** The maximum number of requests. */
  readonly requests: number;
  /** The maximum time, in ms. */
  readonly ms: number;
  readonly connect: Connect;
  readonly recording: Recording;
  /** Called at the end of each request. */
  readonly onRequest: () => Promise<void>;
}

/**
 * Lets clients compete for a few keys until a limit is reached or the signal aborts. No request is open at the
 * end.
 *
 * @throws QuorumKVError for an error that no retry would remove, such as a missing right.
 */
export async function runLoad(load: Load, signal: AbortSignal): Promise<void> {
  const { requests, ms, connect, recording, onRequest } = load;
  const failure = new AbortController();
  const end = AbortSignal.any([signal, failure.signal, AbortSignal.timeout(ms)]);
  let begun = 0;
  let openUntilMs = 0;
  const runClient = async (number: number): Promise<void> => {
    const client = new RecordingClient(`c${number + 1}`, connect, recording);
    let failures = 0;
    for (const { key, kind } of planRequests(number, () => begun)) {
      if (end.aborted || begun === requests) return;
      begun++;
      const error = await client.request(key, kind);
      await onRequest();
      failures = error === null ? 0 : failures + 1;
      if (error === null) continue;
      // The edge may continue a write whose response was lost on the way.
      const isLost = error.outcome === "unknown" && error.code !== "outcome_unknown";
      if (isLost) openUntilMs = performance.now() + maxTimeoutMs;
      const pauseMs = Math.min(backoff.maxMs, backoff.minMs * 2 ** (failures - 1));
      await pause(pauseMs, end).catch(() => {});
    }
  };
  const clients = Array.from({ length: clientCount }, (_, number) =>
    runClient(number).catch((error: unknown) => failure.abort(error)),
  );
  await Promise.all(clients);
  await pause(Math.max(0, openUntilMs - performance.now()));
  signal.throwIfAborted();
  failure.signal.throwIfAborted();
}

interface PlannedRequest {
  readonly key: string;
  readonly kind: RequestKind;
}

/**
 * Yields the requests of a client for ever.
 *
 * @param countBegun returns the number of requests that all clients have begun.
 */
function* planRequests(client: number, countBegun: () => number): Generator<PlannedRequest> {
  let key = "";
  for (let place = client * clientOffset; ; place++) {
    const step = place % round.length;
    if (step === 0 || key === "") {
      const group = Math.floor(countBegun() / requestsPerKeys);
      key = `${group}-${(client + Math.floor(place / round.length)) % keyCount}`;
    }
    yield { key, kind: round[step]! };
  }
}
