/**
 * Lets a burst, such as a `Promise.all` over 1,000 keys, wait for its own earlier requests.
 *
 * A small request leaves at once. Suppose that the store refuses it as overloaded, and that the client's _window_ of open
 * requests has overflowed meanwhile. The client has then caused that refusal itself. So the request waits until its namespace has served a part of
 * the window, and the window has room. That retry adds no overload, and needs no retry budget. Each window allows one such retry.
 *
 * A replica returns about 1 MiB at once, and the store refuses the reads that do not fit for too long. The client learns the size of a
 * response only when it arrives. So a window has overflowed too if the client has received that much during the refused attempt.
 * The reads of such a burst retry, after any error, only as fast as their responses arrive.
 *
 * The platform sheds excess large writes with an unknown outcome, so they wait before their first attempt.
 */
import { deadlineOf } from "../deadline.ts";
import { isRetryable, QuorumKVError } from "../error.ts";
import {
  bytesPerWeight,
  fullWeight,
  largeWeight,
  maxBurstWaits,
  maxBytesPerGet,
  maxWeight,
} from "../limits.ts";
import { isUpload, type StoreRequest } from "../request.ts";
import { namespaceOf } from "../response.ts";
import { nextRoundSize } from "../rounds.ts";
import { pause } from "../time.ts";
import { largeWriteProbeMs, maxStoreMs, minAttemptMs, minRetryMs } from "../timeouts.ts";
import type { OpenRequest, OpenRequests } from "./open-requests.ts";
import type { SharedState } from "./shared-state.ts";

/**
 * Returns the weight of open large writes below which another one leaves: at first 9 to 13 MB, depending on their sizes. The limit rises
 * to twice that during the wait, so that neither new writes nor a cold start keep a write waiting.
 */
const largeLimit = (waitedMs: number): number => 400 + Math.min(400, waitedMs / 2);

const burstRemedy =
  "there are too many parallel calls: start fewer at once, use get([keys]) or txn() for several keys, or raise the timeout";

/** The counters of a window when an attempt left. */
interface Counts extends Pick<OpenRequests, "served" | "overflows" | "bytes"> {
  readonly window: OpenRequests;
  /** The weight of the attempt's _burst_: all requests that were open together with it. Valid once the attempt has ended. */
  weight: number;
  /** True if the client has received more during this attempt of a read than a replica returns at once. */
  isHeavy?: boolean;
}

/** The place of one request, with all its attempts, in the windows of its client. */
export interface BurstPlace {
  /** The time from which `retryMs` counts: the first failure, or the last progress of a burst that a read has waited for. */
  failedAtMs?: number;
  /** Counts the next attempt as open, unless it is counted already. */
  take(): void;
  /** Ends the attempt, with its result and the size of its response if it has any. */
  readonly release: (result?: Response | QuorumKVError, bytes?: number) => void;
  /**
   * Counts the next attempt as open once its burst has room and `mayLeave` is true. Returns false when `retryMs` is over, or
   * `marginMs` before the deadline: an attempt needs time, and a write that its deadline cuts off has an unknown outcome.
   */
  takeWhen(mayLeave: () => boolean, retryMs: number, marginMs?: number): Promise<boolean>;
  /**
   * Waits for a retry if the client's own requests can explain a refusal, and adds the remedy to that error.
   *
   * @param retryAtMs the Unix time of an ordinary retry.
   * @returns true if the retry may leave now, and false if the request is left to an ordinary retry.
   * @throws the refusal if the call has too little time left.
   */
  waitToRetry(refusal: QuorumKVError, retryAtMs: number, retryMs: number): Promise<boolean>;
}

/**
 * Runs the attempts of a request, once a large write has room.
 *
 * @throws `overloaded` if that takes too much of the call's time.
 */
export async function withBurstPlace(
  { windows, reads, largeWrites, retryBudget }: SharedState,
  { body, isWrite }: StoreRequest,
  signal: AbortSignal,
  run: (place: BurstPlace) => Promise<Response>,
): Promise<Response> {
  const deadline = deadlineOf(signal)!;
  const own = windows[0]!;
  // A request that waits for the caller's stream can stay open without loading the store.
  const weight = isUpload(body)
    ? 0
    : Math.min(maxWeight, 1 + Math.floor((body?.length ?? 0) / bytesPerWeight));
  const counting = isWrite ? [...windows] : [reads, ...windows];
  if (weight >= largeWeight) counting.push(largeWrites);
  /** The windows that can still allow a retry, with their counts when the last attempt left. */
  let before = windows.map((window) => ({ window }) as Counts);
  let attempt: OpenRequest | undefined;
  let attempts = 0;
  /** The time at which the last attempt left, or the request began. */
  let sentMs = Date.now();
  /** The namespace that the last response has named. */
  let namespace: string | undefined;
  let firstExceeded: Counts | undefined;

  /**
   * Returns the weight of open requests below which a read may retry: as many as the store serves in the time of a round, and at
   * most what a replica returns at once. Returns Infinity if the responses of the whole burst are less than that.
   */
  const readLimit = ({ window, served, bytes, weight: burst }: Counts): number => {
    const count = window.served - served;
    // If nothing arrives within the store's timeout, the responses may be too large to share the link.
    const fitting =
      (maxBytesPerGet * count) / (window.bytes - bytes) ||
      (Date.now() - sentMs < maxStoreMs ? Infinity : 1);
    return !isWrite && burst > fitting ? nextRoundSize(count, sentMs, fitting) : Infinity;
  };

  /** Requests can overtake each other, so an overflow after the attempt has left counts too. */
  const isExceeded = (each: Counts): boolean =>
    each.isHeavy || each.window.overflows > each.overflows;

  /** In the shared window, the successes of other namespaces say nothing about this one. */
  const hasProgress = ({ window, served }: Counts): boolean =>
    window.servedBy(window === own ? undefined : namespace) > served;

  const hasRoom = (each: Counts): boolean =>
    each.window.weight < Math.min(fullWeight, readLimit(each));

  /** Neither writes, such as the wait for a lock, nor the requests after the burst keep a read waiting. */
  const isCrowded = (each: Counts): boolean =>
    each.window === own &&
    own.served - each.served < each.weight &&
    reads.weight >= readLimit(each);

  const place: BurstPlace = {
    take() {
      if (attempt) return;
      attempts++;
      before = before.map(({ window }) => ({
        window,
        served: window.served,
        overflows: window.overflows,
        bytes: window.bytes,
        weight: window.weight - window.sent,
      }));
      attempt = { weight, sentMs: (sentMs = Date.now()) };
      for (const window of counting) window.add(attempt);
    },
    release(result, bytes) {
      if (!attempt) return;
      namespace = result && namespaceOf(result);
      const isServed = result && !isRetryable(result);
      for (const window of counting) window.remove(attempt, isServed, namespace, bytes);
      for (const each of before) {
        each.weight += each.window.sent;
        each.isHeavy = !isWrite && each.window.bytes - each.bytes > maxBytesPerGet;
      }
      attempt = undefined;
    },
    async takeWhen(mayLeave, retryMs, marginMs = minAttemptMs) {
      const { endMs } = deadline;
      const lastMs = endMs - Math.min(marginMs, (endMs - Date.now()) / 2);
      for (;;) {
        const leftMs = Math.min(lastMs, (place.failedAtMs ?? 0) + retryMs) - Date.now();
        if (!(leftMs > 0)) return false;
        const mustWait = before.some(isCrowded);
        if (!mustWait && mayLeave()) {
          place.take();
          return true;
        }
        await pause(Math.ceil(Math.min(counting.at(-1)!.takePollTurn(), leftMs)), signal);
        if (mustWait && attempts <= maxBurstWaits)
          place.failedAtMs = Math.max(place.failedAtMs!, own.servedSentMs);
      }
    },
    async waitToRetry(refusal, retryAtMs, retryMs) {
      const exceeded = before.find(isExceeded);
      if ((firstExceeded ??= exceeded)) refusal.message += `; ${burstRemedy}`;
      if (!exceeded) return false;
      // All bindings share the budget, so the burst of one leaves half of it to the other tenants.
      const share = exceeded.window === own ? 0.5 : 1;
      const mayRetry = (): boolean => {
        const free = before.find((each) => isExceeded(each) && hasProgress(each) && hasRoom(each));
        before = before.filter((each) => each !== free);
        return !!free || (Date.now() >= retryAtMs && retryBudget.trySpend(share));
      };
      if (await place.takeWhen(mayRetry, retryMs, isWrite ? minAttemptMs : minRetryMs)) return true;
      // Another tenant or a cancelled burst must not cost this request an ordinary retry that is due later.
      const isOwn = exceeded.window === own && hasProgress(exceeded);
      if (isOwn || Date.now() > retryAtMs) throw refusal;
      return false;
    },
  };

  const mayBegin = (): boolean =>
    largeWrites.weight < largeLimit(Date.now() - sentMs) ||
    Math.abs(Date.now() - largeWrites.sentMs) >= largeWriteProbeMs;
  if (weight >= largeWeight && !mayBegin() && !(await place.takeWhen(mayBegin, Infinity))) {
    throw new QuorumKVError(`the write was not sent; ${burstRemedy}`, {
      code: "overloaded",
      outcome: deadline.outcome,
      retryable: true,
      status: 503,
    });
  }
  place.take();
  return run(place).finally(place.release);
}
