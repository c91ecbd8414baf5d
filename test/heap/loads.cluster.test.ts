// @module-tag long
/** A busy object is never evicted, so whatever it keeps for each request fills its isolate in the end. */
import { test } from "vitest";
import { expectHeapToLevelOff } from "./levels-off.ts";
import { loads } from "./loads.ts";

/** The limit is 143 bytes for each request. */
const run = { requests: 21_000, maxGrowthMb: 2 };

// The last loads take longest, so they begin first.
const names = Object.keys(loads).toReversed() as (keyof typeof loads)[];

test.concurrent.for(names)("The heap levels off under %s", (name, context) =>
  expectHeapToLevelOff(name, run, context),
);
