/** Workers of their own: every kind of request in mixed groups with the newest release. */
import { previousRelease } from "../support/clusters/rolling-cluster.ts";
import { testMixedBuilds } from "./suites/mixed-builds.ts";

testMixedBuilds([previousRelease]);
