/** A sleeping group deletes expired values late. They are absent nevertheless, so they must not cause a refusal. */
import { expect, test } from "vitest";
import { withStore } from "../../structures/store.ts";

const sleeping = { vars: { SLEEP_AFTER_MS: "1000" } };

test("[X9] A transaction reads and overwrites a key whose large value has expired", () =>
  withStore(async ({ kv, world }) => {
    await kv.put("report", "x".repeat(2_000_000), { ttl: "10s" });
    await world.pause(15_000);
    const { results } = await kv.txn().get("report").put("report", "new").commit();
    expect(results[0].entry).toBeNull();
  }, sleeping));

test("[X9] An append succeeds once the key behind its log has expired", () =>
  withStore(async ({ kv, world }) => {
    await kv.put("log/9000000000000000", "late", { ttl: "10s" });
    await expect(kv.append("log/", "1")).rejects.toMatchObject({ code: "append_out_of_order" });
    await world.pause(15_000);
    await kv.append("log/", "1");
  }, sleeping));
