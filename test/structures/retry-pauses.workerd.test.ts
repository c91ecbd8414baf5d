/** Skips the pauses between retries as docs/reference/queues.md says, in the runtime in which users do that. */
import { reset } from "cloudflare:test";
import { exports } from "cloudflare:workers";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { QuorumKV } from "../../src/client/index.ts";
import { queue } from "../../src/structures/queue.ts";
import { keepLeader } from "../replica/group-under-test.ts";

beforeEach(keepLeader);
afterEach(() => reset());

test("a webhook that fails three times becomes a dead letter", async () => {
  vi.useFakeTimers({ toFake: ["Date"], shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());

  const kv = new QuorumKV(exports.Store({ props: { namespace: "retry-test" } }));
  const webhooks = queue("webhooks", z.string(), { retries: ["10m", "1h"] })(kv);
  const send = vi.fn<() => Promise<void>>().mockRejectedValue(new Error("the receiver is down"));

  await webhooks.enqueue("order/7");
  await webhooks.drain(send);
  expect(send).toHaveBeenCalledTimes(1);

  for (const minutes of [15, 90]) {
    vi.setSystemTime(Date.now() + minutes * 60_000);
    await webhooks.drain(send);
  }
  expect(send).toHaveBeenCalledTimes(3);
  expect(await webhooks.stats()).toMatchObject({ dead: 1 });
});
