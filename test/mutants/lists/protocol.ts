import type { Mutant } from "../mutant.ts";

export const mutants: readonly Mutant[] = [
  {
    name: "added-member-is-entry-replica",
    what: "an added member gets an id that edges have called",
    in: "firstFreeId",
    find: "lastUsedId + 1",
    replace: "0",
    caughtBy: "test/service/placement/member-regions.slow.test.ts",
    named: "fewer members than REPLICAS",
  },
  {
    name: "added-member-has-placed-id",
    what: "an added member gets the id of a failed creation",
    in: "firstFreeId",
    find: "regionOfPlacedId(String(id)) !== null",
    replace: "false",
    caughtBy: "test/service/placement/member-regions.slow.test.ts",
    named: "a failed creation has called",
  },
  {
    name: "limit-of-replica-is-own",
    what: "a write counts as not sent if its replica has thrown the error of a limit",
    in: "isCallerLimit",
    find: "&& !isRemote(error)",
    replace: "",
    caughtBy: "test/service/failover/caller-limits.slow.test.ts",
    named: "the limit is that of its replica",
  },
  {
    name: "only-main-signposts-informed",
    what: "no signpost is beside the voters",
    in: "signpostsFor",
    find: "id === signpostPrefix + region",
    replace: "false",
    caughtBy: "test/service/creation/signposts.slow.test.ts",
    named: "main signposts are lost too",
  },
  {
    name: "read-counts-at-each-replica",
    what: "a read does not name the replicas that already have it",
    in: "noteSent",
    find: "[...earlier, replica]",
    replace: "[]",
    caughtBy: "test/service/status/top.slow.test.ts",
    named: "counts once",
  },
];
