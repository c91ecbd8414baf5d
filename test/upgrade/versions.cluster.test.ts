/** Workers of their own: rolling upgrades and changes of members with the recent releases. */
import { recentReleases } from "../support/rolling-cluster.ts";
import { testVersions } from "./suites/versions.ts";

testVersions(recentReleases);
