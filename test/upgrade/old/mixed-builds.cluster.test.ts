/** Workers of their own: every kind of request in mixed groups with the old releases. */
import { oldReleases } from "../../support/rolling-cluster.ts";
import { testMixedBuilds } from "../suites/mixed-builds.ts";

testMixedBuilds(oldReleases);
