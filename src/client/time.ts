import { invalidCall } from "./error.ts";

/** Timers differ in type between platforms. */
export type Timer = ReturnType<typeof setTimeout> | null;

export function stop(timer: Timer): void {
  if (timer !== null) clearTimeout(timer);
}

/** Waits for a promise, or throws the reason of the signal when it aborts. */
export function until<Result>(
  signal: AbortSignal | undefined,
  promise: Promise<Result>,
): Promise<Result> {
  let abort!: () => void;
  return new Promise<Result>((resolve, reject) => {
    abort = () => reject(signal!.reason as Error);
    signal?.addEventListener("abort", abort);
    if (signal?.aborted) abort();
    promise.then(resolve, reject);
  }).finally(() => signal?.removeEventListener("abort", abort));
}

/** Waits, or throws the reason of the signal when it aborts. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  let timer: Timer = null;
  const end = new Promise<void>((resolve) => (timer = setTimeout(resolve, ms)));
  // A signal of its own, since Node warns of many listeners on the one that parallel requests share.
  return until(signal && AbortSignal.any([signal]), end).finally(() => stop(timer));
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

/** Returns a signal that aborts with the given one, and with the controller. */
export function either(given: AbortSignal | undefined, { signal }: AbortController): AbortSignal {
  // Node 22.12 collects a signal of `AbortSignal.timeout` that has no listener, which then never aborts.
  given?.addEventListener("abort", ignore);
  return given ? AbortSignal.any([given, signal]) : signal;
}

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
