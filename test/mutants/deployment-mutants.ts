import type { PlatformMutant } from "./platform-mutants.ts";

const gradual = "test/service/deployments/gradual.slow.test.ts";
const rollback = "test/service/deployments/rollback.slow.test.ts";
/** All kinds of data, and the tokens. */
const rollbackToPrevious = {
  caughtBy: "test/service/deployments/rollback-data.slow.test.ts",
  named: "rollback to 0.9",
};

/** Mistakes that hide data or cut off a replica during a gradual deployment, or after a rollback. */
export const deploymentMutants: readonly PlatformMutant[] = [
  {
    name: "placed-ids-beside-old-entries",
    what: "the registry records placed ids although no entry replica can store their referral",
    in: "reserveOnce",
    find: "canRefer = !needsReferral",
    replace: "canRefer = true",
    caughtBy: gradual,
    named: "if all entry replicas run",
  },
  {
    name: "stored-version-refuses-command",
    what: "a leader refuses a command for the stored version of a member that is upgraded by now",
    in: "VersionGate.#areAllKnown",
    find: "mustBeFresh: true",
    replace: "mustBeFresh: false",
    caughtBy: gradual,
    named: "right after the upgrade",
  },
  {
    name: "referral-hidden-from-0.5",
    what: "entry replicas store their referral where release 0.5 does not look",
    in: "writeReferral",
    find: "needsNotice(place, referral)",
    replace: "false",
    caughtBy: rollback,
    named: "to 0.5 > a namespace with chosen regions serves",
  },
  {
    name: "referral-outlives-join",
    what: "an object keeps its referral when it joins a group, so an older release takes it for removed",
    in: "Membership.#becomeMember",
    find: "discardReferral(objectStorage.sql);",
    replace: "",
    caughtBy: rollback,
    named: "joins the next one",
  },
  {
    name: "new-table-version",
    what: "the tables get a version that the previous release cannot open",
    in: "schemaVersion",
    find: "8",
    replace: "9",
    ...rollbackToPrevious,
  },
  {
    name: "new-checksum",
    what: "the checksum changes, so the previous release finds intact data damaged",
    in: "checksumOfText",
    find: "mix(1, place)",
    replace: "mix(2, place)",
    ...rollbackToPrevious,
  },
];
