import { expect, test } from "vitest";
import { putRequest } from "../group-under-test.ts";
import { QuietGroup } from "../quiet-group.ts";
import { get } from "../../support/replica/driver-harness.ts";

const settings = {
  HEARTBEAT_MS: "500",
  ELECTION_MIN_MS: "2000",
  ELECTION_MAX_MS: "4000",
  SLEEP_AFTER_MS: "1000",
};

test.each([2, 3, 4])(
  "A group sleeps undisturbed after %i equal writes that its log is too short for",
  async (writes) => {
    const group = await QuietGroup.found({ ...settings, LOG_BYTES: "4096" });
    const put = putRequest("a", "x".repeat(3000));
    for (let i = 0; i < writes; i++) await group.send("1", [put]);
    await group.pass(60_000);
    for (const id of group.ids) expect(await group.status(id)).toMatchObject({ term: 1 });
  },
);

test("A read does not wake a sleeping group whose last write was repeated", async () => {
  const group = await QuietGroup.found(settings);
  // An edge repeats a write whose response was lost. The second time it has no effect.
  const put = putRequest("a", "1");
  for (let i = 0; i < 2; i++) await group.send("1", [put]);
  await group.pass(60_000);
  await group.evict();
  const counts = await group.during(() => group.readAtMembers(get()));
  expect(counts).toMatchObject({ peerRequests: 0, alarmsSet: 0 });
});
