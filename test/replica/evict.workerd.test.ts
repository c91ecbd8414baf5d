import { reset } from "cloudflare:test";
import { afterEach, expect, test } from "vitest";
import { evict } from "./evict.ts";
import { GroupUnderTest } from "./group-under-test.ts";

afterEach(() => reset());

test.each([1, 2])("A replica loses its memory by %i evictions in a row", async (evictions) => {
  // The namespace does not exist, so no alarm or peer starts the replica between the evictions.
  const group = new GroupUnderTest();
  await group.inside("1", (replica) => void Object.assign(replica, { marker: true }));
  const hasMarker = (): Promise<boolean> => group.inside("1", (replica) => "marker" in replica);
  expect(await hasMarker()).toBe(true);
  for (let n = 0; n < evictions; n++) await evict(group.stub("1"));
  expect(await hasMarker()).toBe(false);
});
