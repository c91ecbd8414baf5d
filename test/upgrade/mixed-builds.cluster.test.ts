/** Workers of their own: every kind of request in mixed groups with the recent releases. */
import { recentReleases } from "../support/rolling-cluster.ts";
import { testMixedBuilds } from "./suites/mixed-builds.ts";

testMixedBuilds(recentReleases);
