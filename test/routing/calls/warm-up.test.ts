/** A warm-up has a deadline of its own, so a step that shares its call must not wait for that. */
import { expect, test } from "vitest";
import { Deadline } from "../../../src/base/deadline.ts";
import { ReplicaGroupClient } from "../../../src/routing/calls/client.ts";
import { askWhoLeads, warmUpVoters } from "../../../src/routing/calls/warm-up.ts";
import { askForLeader } from "../../../src/routing/discovery/leader-hint.ts";
import { FakeGroup } from "../../support/edge/fake-group.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

/** Replica 1 starts slowly and knows no leader. The others hang. */
function groupOf(namespace: string): { fake: FakeGroup; group: ReplicaGroupClient } {
  const fake = new FakeGroup(namespace).show("1", { ms: 300, last: 7 });
  fake.choose = (id) => (id === "1" ? "sleeps" : "hangs");
  return { fake, group: new ReplicaGroupClient(fake.env(), namespace, { clientRegion: null }) };
}

test("A step that shares the call of a warm-up fails at its own deadline", async () => {
  const { fake, group } = groupOf("shared-warm-up");
  const { value, tookMs } = await inVirtualTime(() => {
    warmUpVoters(group, ["1", "3"]);
    return askWhoLeads(group, "2", new Deadline(200)).catch((error: unknown) => error);
  });
  expect([value, tookMs, fake.got.length]).toMatchObject([{ name: "TimeoutError" }, 200, 1]);
});

test("A request stops asking for the leader at its deadline while warm-ups hang", async () => {
  const { group } = groupOf("hanging-warm-ups");
  const asked = await inVirtualTime(() => askForLeader(group, new Deadline(500)));
  expect(asked).toEqual({ value: null, tookMs: 500 });
});
