/** Torture run: whether the loss of a process leaves a majority. */
import { expect, test } from "vitest";
import type { TortureCluster } from "./cluster.ts";
import { healthOf } from "./health.ts";

test.each([
  { voters: "123", learners: "", outgoing: "", hasMajority: true },
  { voters: "23", learners: "4", outgoing: "", hasMajority: true },
  { voters: "12", learners: "6", outgoing: "", hasMajority: false },
  // Replica 4 runs in process 1.
  { voters: "124", learners: "", outgoing: "", hasMajority: false },
  { voters: "123", learners: "", outgoing: "12", hasMajority: false },
])("without process 1: %j", async ({ voters, learners, outgoing, hasMajority }) => {
  const members = [
    ...voters.split("").map((id) => ({ id, role: "voter" })),
    ...learners.split("").map((id) => ({ id, role: "learner" })),
  ];
  const cluster = {
    statuses: async () => [null, { members, outgoing: outgoing.split("") }],
    homeOf: (id: string) => String(((Number(id) - 1) % 3) + 1),
  } as unknown as TortureCluster;
  expect(await healthOf(cluster).hasMajorityWithout("1")).toBe(hasMajority);
});
