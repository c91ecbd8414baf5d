import type { PlatformMutant } from "./platform-mutants.ts";

const history = "test/world/default-history.slow.test.ts";
const routes = "test/world/bootstrap-routes.slow.test.ts";

/** Errors in the creation of a namespace: its default history, and the replicas that the edge avoids. */
export const creationMutants: readonly PlatformMutant[] = [
  {
    name: "history-before-log",
    what: "a new leader takes a namespace for new before it has applied its log",
    in: "Writes.write",
    find: "this.#mayNeedDefaultHistory",
    replace: "false",
    caughtBy: history,
    named: "restart before the first write",
  },
  {
    name: "reservation-forgets-timeout",
    what: "an edge keeps calling a replica whose reservation has timed out",
    in: "reserveOnce",
    find: "deadline.hasTimedOut",
    replace: "false",
    caughtBy: routes,
    named: "After a reservation",
  },
  {
    name: "reservation-blames-replica",
    what: "an edge avoids a replica after any failure of a reservation",
    in: "reserveOnce",
    find: "deadline.hasTimedOut",
    replace: "true",
    caughtBy: routes,
    named: "After a reservation",
  },
  {
    name: "reservation-waits-again",
    what: "a reservation waits for a replica that has just timed out",
    in: "reserveOnce",
    find: "group.routes.isUnreachable(each)",
    replace: "false",
    caughtBy: routes,
    named: "waits only once",
  },
  {
    name: "reservation-skips-slow-member",
    what: "a reservation ends with a majority although the other members are reachable",
    in: "reserveOnce",
    find: "group.routes.isUnreachable(each)",
    replace: "true",
    caughtBy: routes,
    named: "slow member",
  },
  {
    name: "registry-ignores-outage",
    what: "an edge waits for the registry in a region that is down",
    in: "registryOf",
    find: "if (isDown)",
    replace: "if (false)",
    caughtBy: routes,
    named: "waits only once",
  },
  {
    name: "registry-avoids-other-regions",
    what: "an edge avoids the registry in the regions that work",
    in: "registryOf",
    find: "each.region === region",
    replace: "each.region !== region",
    caughtBy: routes,
    named: "one probe",
  },
  {
    name: "registry-avoids-all-regions",
    what: "an edge avoids the registry in the regions of all members",
    in: "registryOf",
    find: "group.routes.isUnreachable(id)",
    replace: "true",
    caughtBy: routes,
    named: "one probe",
  },
  {
    name: "registry-avoids-unknown-region",
    what: "replicas without a region count as being in the same one",
    in: "registryOf",
    find: "region !== anyRegion &&",
    replace: "",
    caughtBy: routes,
    named: "one probe",
  },
];
