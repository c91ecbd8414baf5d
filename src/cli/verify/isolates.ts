/** Returns the id of the isolate that a `Server-Timing` header names. The Worker names it only in a temporary namespace. */
export const isolateIn = (serverTiming: string | null): string | undefined =>
  /\bisolate;desc=([\w-]+)/.exec(serverTiming ?? "")?.[1];

interface ServedRequest {
  readonly startMs: number;
  readonly isolate: string | undefined;
}

/** Returns the request that was sent first to each isolate. That request is slow, so a later one can end before it. */
export function firstOfEachIsolate<Served extends ServedRequest>(
  requests: readonly Served[],
): ReadonlySet<Served> {
  const first = new Map<string, Served>();
  for (const request of requests) {
    const { isolate, startMs } = request;
    if (isolate !== undefined && startMs < (first.get(isolate)?.startMs ?? Infinity))
      first.set(isolate, request);
  }
  return new Set(first.values());
}
