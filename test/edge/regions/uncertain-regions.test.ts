import { expect, test } from "vitest";
import { measureRegion } from "../../../src/edge/regions/uncertain-regions.ts";

/** Measures the members of a creation without a location, from one leader's round trips. */
function measure(leader: string, roundTripsMs: object, marked = ["1", "3", "4"]) {
  const members = ["enam", "wnam", "weur", "enam", "wnam"]
    .slice(0, Object.keys(roundTripsMs).length + 1)
    .map((region, i) => ({
      id: `${i + 1}`,
      region,
      isRegionUncertain: marked.includes(`${i + 1}`) || undefined,
    }));
  const group = {
    settings: { isPlacementAutomatic: true, gatewaySecrets: null },
    initialMembers: members,
    voters: members,
    haveRegionsChanged: false,
  };
  const statuses = [{ id: leader, members, roundTripsMs }];
  return members.map((member) => measureRegion(group as never, member as never, statuses as never));
}

test("Fast links within Asia do not pass for links within Europe or America", () => {
  expect(measure("2", { 1: 80, 3: 127 })).toEqual([null, null, null]);
});

test("A round trip within a region may be arbitrarily short", () => {
  expect(measure("1", { 2: 73, 3: 85, 4: 1, 5: 73 }).join()).toBe("enam,wnam,weur,enam,wnam");
});

test("A guess for replica 2 shows another REGIONS, even to an isolate that has not asked the registry", () => {
  expect(measure("1", { 2: 73, 3: 85 }, ["1", "2"])).toEqual([null, null, null]);
});
