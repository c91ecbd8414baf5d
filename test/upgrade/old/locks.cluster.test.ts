/** Workers of their own: locks during upgrades from the old releases. */
import { oldReleases } from "../../support/rolling-cluster.ts";
import { testLocks } from "../suites/locks.ts";

testLocks(oldReleases);
