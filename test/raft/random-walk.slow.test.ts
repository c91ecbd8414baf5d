/**
 * A short random search for unknown errors. SEED=17 repeats one walk. .ci/soak runs SEARCHES=300.
 */
import { expect, test } from "vitest";
import { RandomWalk } from "../support/raft/random-walk.ts";

const firstSeed = Number(process.env["SEED"] ?? 1);
const walks = Number(process.env["SEARCHES"] ?? (process.env["SEED"] === undefined ? 12 : 1));
const actions = 1000;

test.each([3, 5])(
  "[E1] [L2] [C5] [R1] [P1] [P5] %d replicas keep every invariant with any order of events",
  { timeout: 1000 * Math.max(walks, 60) },
  (size) => {
    let committed = 0;
    for (let seed = firstSeed; seed < firstSeed + walks; seed++) {
      const walk = new RandomWalk(seed, size);
      try {
        walk.run(actions);
        walk.heal();
      } catch (error) {
        const trace = walk.trace.join("\n");
        throw new Error(`seed ${seed}, ${size} replicas: ${String(error)}\n${trace}`, {
          cause: error,
        });
      }
      committed += walk.committed;
    }
    // A single walk may commit nothing, but then all of them would prove nothing.
    if (walks >= 12) expect(committed / walks).toBeGreaterThan(10);
  },
);
