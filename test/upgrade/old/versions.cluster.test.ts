/** Workers of their own: rolling upgrades and changes of members with the old releases. */
import { oldReleases } from "../../support/rolling-cluster.ts";
import { testVersions } from "../suites/versions.ts";

testVersions(oldReleases);
