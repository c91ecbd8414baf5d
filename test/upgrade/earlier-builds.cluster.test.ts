/** Workers of their own: every kind of request in mixed groups with the supported releases before the newest. */
import { peerReleases } from "../support/rolling-cluster.ts";
import { testMixedBuilds } from "./suites/mixed-builds.ts";

testMixedBuilds(peerReleases.slice(0, -1));
