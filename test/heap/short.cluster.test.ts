// @module-tag long
/** A short version of loads.cluster.test.ts, which finds a replica that keeps the values that it has removed. */
import { test } from "vitest";
import { expectHeapToLevelOff } from "./levels-off.ts";

/** V8 still compiles code after the first third. Replicas that keep their removed values add about 17 MB. */
const run = { requests: 3000, maxGrowthMb: 4 };

test.for(["overwrites", "deletions"] as const)("The heap levels off under %s", (name, context) =>
  expectHeapToLevelOff(name, run, context),
);
