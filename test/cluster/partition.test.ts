import { expect, test } from "vitest";
import { Faults } from "../../src/cluster/worker/faults.ts";

test.each([
  [
    [["*"], ["2"]],
    ["1 3", "1 5", "3 5"],
  ],
  [[["1", "3"], ["2"]], ["1 3"]],
])("In the partition %j, these replicas reach each other: %j", (groups, expected) => {
  const faults = Object.assign(new Faults(), { groups });
  const links = ["1 2", "1 3", "1 5", "2 3", "2 5", "3 5"];
  expect(links.filter((link) => !faults.isPartitioned(link[0]!, link[2]!))).toEqual(expected);
});
