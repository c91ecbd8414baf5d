/** Workers of their own: locks during upgrades from the recent releases. */
import { recentReleases } from "../support/rolling-cluster.ts";
import { testLocks } from "./suites/locks.ts";

testLocks(recentReleases);
