/**
 * Keeps the attempts of a request that its route no longer waits for alone: late attempts, and their hedges. Any of them
 * can still end the request, so a retry never takes time from a call that would have succeeded.
 */
import type { Attempt } from "../attempt.ts";
import { isLate } from "../calls/lateness.ts";
import type { Completed } from "../../base/result.ts";
import type { RequestProgress } from "./progress.ts";
import { isUnrecorded } from "./write-safety.ts";

export class OpenAttempts {
  readonly #progress: RequestProgress;
  readonly #open = new Set<Promise<unknown>>();
  readonly #result = Promise.withResolvers<Completed>();
  /** The first result of an open attempt that the leader has recorded. */
  #recorded: Completed | null = null;

  constructor(progress: RequestProgress) {
    this.#progress = progress;
  }

  get isEmpty(): boolean {
    return this.#open.size === 0;
  }

  /** Resolves with the first result of an open attempt. */
  get result(): Promise<Completed> {
    return this.#result.promise;
  }

  /** Waits until the attempts that are open now have ended, or `other` has, for at most half of the time that is left. */
  async wait(...other: Promise<unknown>[]): Promise<void> {
    const ended = Promise.race([Promise.all(this.#open), ...other]);
    await isLate(ended, this.#progress.deadline.leftMs / 2);
  }

  /** @param complete returns the result of an attempt; null without one. */
  add(attempt: Promise<Attempt>, complete: (attempt: Attempt) => Completed | null): void {
    const end = (completed: Completed | null): void => {
      this.#open.delete(ending);
      if (completed === null) return;
      if (!isUnrecorded(completed.result)) this.#recorded ??= completed;
      this.#progress.noteResult();
      this.#result.resolve(completed);
    };
    // An attempt throws if the client's token has ended. The route's next attempt reports that.
    const ending = attempt.then(
      (each) => end(complete(each)),
      () => end(null),
    );
    this.#open.add(ending);
  }

  /**
   * Returns the first result of the routes or an open attempt. The error of the routes counts only when no attempt is open. An
   * unrecorded result waits for the open attempts too, since one of them can still apply the write.
   */
  async race<T extends Completed | null>(routes: Promise<T>): Promise<T | Completed> {
    const progress = this.#progress;
    const routed = routes.catch(async (error: unknown) => {
      if (!progress.hasTokenEnded) await Promise.race([this.result, Promise.all(this.#open)]);
      throw progress.updated(error);
    });
    const first = await Promise.race([this.result, routed]).finally(() => progress.noteResult());
    if (first === null || this.isEmpty || !isUnrecorded(first.result)) return first;
    await this.wait();
    return this.#recorded ?? first;
  }
}
