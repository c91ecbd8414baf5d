/**
 * The clock by which a mirror measures its age. It may run ahead of the true time, but must never fall behind it.
 *
 * Neither clock of the platform is enough: `performance.now` stands still while some machines sleep, and `Date.now` can be
 * set back. So this clock is `performance.now`, plus each step by which `Date.now` has gained on it.
 */

/** A smaller loss of `Date.now`, in ms, comes from the rounding of the two clocks. */
const roundingMs = 50;

export class Clock {
  /** The highest lead of `Date.now` over `performance.now` since it was last set back. */
  #leadMs = Date.now() - performance.now();
  #gainedMs = 0;

  /** Returns ms since an arbitrary time. */
  now(): number {
    const steadyMs = performance.now();
    const stepMs = Date.now() - steadyMs - this.#leadMs;
    if (stepMs > 0) this.#gainedMs += stepMs;
    if (stepMs > 0 || stepMs < -roundingMs) this.#leadMs += stepMs;
    return steadyMs + this.#gainedMs;
  }
}
