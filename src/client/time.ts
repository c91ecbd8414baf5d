import { invalidCall } from "./error.ts";

/** Timers differ in type between platforms. */
export type Timer = ReturnType<typeof setTimeout> | null;

export function stop(timer: Timer): void {
  clearTimeout(timer!);
}

/** The callbacks that wait for a signal, and their one listener: Node warns of many listeners on a signal. */
const waiting = new WeakMap<AbortSignal, { callbacks: Set<() => void>; listener: () => void }>();

/** Calls a function when a signal aborts, or at once if it has aborted. Returns a function that detaches it. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal?.aborted) callback();
  if (!signal || signal.aborted) return ignore;
  const { callbacks, listener } = waiting.get(signal) ?? {
    callbacks: new Set(),
    listener: (): void => callbacks.forEach((each) => each()),
  };
  signal.addEventListener("abort", listener);
  waiting.set(signal, { callbacks: callbacks.add(callback), listener });
  return () => {
    callbacks.delete(callback);
    // Node keeps a signal of `AbortSignal.any` or `AbortSignal.timeout` alive while it has a listener.
    if (callbacks.size === 0) signal.removeEventListener("abort", listener);
  };
}

/**
 * Aborts a controller with a signal, until the returned function is called. Use it instead of `AbortSignal.any` for a signal
 * that can outlive a call: Node and Deno keep memory on such a signal for each result of `AbortSignal.any`.
 */
export const abortWith = (
  signal: AbortSignal | undefined,
  controller: AbortController,
): (() => void) => onAbort(signal, () => controller.abort(signal!.reason));

/** Waits for a promise, or throws the reason of the signal when it aborts. */
export function until<Result>(
  signal: AbortSignal | undefined,
  promise: Promise<Result>,
): Promise<Result> {
  let detach = ignore;
  return new Promise<Result>((resolve, reject) => {
    detach = onAbort(signal, () => reject(signal!.reason as Error));
    promise.then(resolve, reject);
  }).finally(detach);
}

/** Waits, or throws the reason of the signal when it aborts. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  let timer: Timer = null;
  return until(signal, new Promise<void>((resolve) => (timer = setTimeout(resolve, ms)))).finally(
    () => stop(timer),
  );
}

/**
 * Returns a generator that `return()` and `throw()` also end while it waits. A plain one queues them behind the pending
 * `next()`, which can take for ever. Here they abort the signal of `open`, and that `next()` ends as done.
 *
 * @param begun the controller of work that has begun already. Otherwise the first `next()` creates it, since in workerd it belongs to a request.
 */
export function interruptible<Item>(
  signal: AbortSignal | undefined,
  open: (signal: AbortSignal) => AsyncGenerator<Item, void, undefined>,
  begun?: AbortController,
): AsyncGenerator<Item, void, undefined> {
  let end = begun;
  let isInterrupted = false;
  const items = (async function* () {
    end ??= new AbortController();
    const detach = abortWith(signal, end);
    try {
      yield* open(end.signal);
    } catch (error) {
      if (!isInterrupted || error !== end.signal.reason) throw error;
    } finally {
      detach();
    }
  })();
  for (const name of ["return", "throw"] as const) {
    const queue = items[name].bind(items);
    items[name] = (value: never) => {
      // If the caller's signal came first, the pending `next()` throws its reason.
      isInterrupted ||= !end?.signal.aborted;
      end?.abort();
      return queue(value);
    };
  }
  return items;
}

/**
 * Returns a pause that doubles with each failure, and is at least `retryAfterMs`. Both parts are random, so that clients
 * do not retry in step.
 */
export const backoffMs = (
  failures: number,
  firstMs: number,
  maxMs: number,
  retryAfterMs: number,
): number =>
  Math.max(
    retryAfterMs + Math.min(maxMs, retryAfterMs / 2) * Math.random(),
    Math.min(maxMs, firstMs * 2 ** failures) * (0.5 + Math.random()),
  );

export const ignore = (): void => {};

const unitsMs = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** Converts seconds, or a text with a unit, to ms. Returns NaN for anything else. */
export function toMs(duration: number | string): number {
  const [, number, unit = "s"] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)?$/.exec(String(duration)) ?? [];
  return Number(number) * unitsMs[unit as keyof typeof unitsMs];
}

/** Converts seconds, or a text with a unit, to ms. */
export function parseDuration(duration: number | string): number {
  const ms = toMs(duration);
  if (ms >= 0) return ms;
  throw invalidCall("bad_parameter", `"${duration}" is not a duration like 30, 90s or 5m`);
}
