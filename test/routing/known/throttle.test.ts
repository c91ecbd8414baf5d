import { expect, test } from "vitest";
import { pause } from "../../../src/base/deadline.ts";
import { Throttle } from "../../../src/routing/known/throttle.ts";
import { DemandMeter } from "../../../src/protocol/load.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

test("An overload counts as lasting for three seconds after a batcher has said so", async () => {
  await inVirtualTime(async () => {
    const throttle = new Throttle(new DemandMeter());
    const seen = [throttle.isOverloadLasting];
    throttle.noteLastingOverload();
    for (const ms of [2900, 200]) {
      await pause(ms);
      seen.push(throttle.isOverloadLasting);
    }
    expect(seen).toEqual([false, true, false]);
  });
});
