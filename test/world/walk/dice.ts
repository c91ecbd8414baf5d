import { Random } from "../../../src/raft/random.ts";

/** The random choices of a walk. They are independent of the world's own. */
export class Dice {
  readonly #random: Random;

  constructor(seed: number) {
    this.#random = new Random(seed * 7919 + 13);
    // The first numbers of neighbouring seeds are similar.
    for (let n = 0; n < 5; n++) this.between(0, 9);
  }

  between(least: number, most: number): number {
    return this.#random.between(least, most);
  }

  /** Draws from a continuous range, in which each doubling is as likely as any other. */
  magnitude(least: number, most: number): number {
    return least * (most / least) ** (this.between(0, 1e6) / 1e6);
  }

  chance(percent: number): boolean {
    return this.between(0, 99) < percent;
  }

  /** Like `chance`, but draws no number for 0, so a walk without a feature keeps its other draws. */
  optionalChance(percent: number): boolean {
    return percent > 0 && this.chance(percent);
  }

  /** Returns undefined for an empty list. */
  pick<T>(all: readonly T[]): T {
    return all[this.between(0, Math.max(0, all.length - 1))]!;
  }

  /** Picks one of the choices, each as often as its weight says. */
  weighted<T>(choices: readonly (readonly [weight: number, choice: T])[]): T {
    let left = this.between(
      1,
      choices.reduce((sum, [weight]) => sum + weight, 0),
    );
    return choices.find(([weight]) => (left -= weight) <= 0)![1];
  }
}
