/** How `/metrics` and the page Usage count the requests of `transact`. */
import { expect, test } from "vitest";
import { z } from "zod";
import { QuorumKV } from "../../../src/client/index.ts";
import { collection, transact } from "../../../src/structures/collection.ts";
import { parseMetrics } from "../../../src/ui/model/metrics.ts";
import { addReading, trafficOf } from "../../../src/ui/model/usage.ts";
import { inWorld } from "../../world/in-world.ts";

const users = collection("users", z.string());

test("The reads of a transaction count as reads, and also as requests to POST /txn", () =>
  inWorld({}, async (world) => {
    const kv = new QuorumKV(
      { fetch: (url, init) => world.fetch("enam", "", url.slice(url.indexOf("/v1/")), init) },
      { namespace: "shop" },
    );
    const scrape = async () => {
      // A later request reports the earlier ones.
      await world.pause(2000);
      await kv.list();
      return parseMetrics((await world.succeed("enam", "GET", "/v1/../metrics?ns=shop")).text);
    };
    const before = addReading(null, await scrape(), 0, 0);
    await transact(kv, async (tx) => {
      await users(tx).get("ann");
      await users(tx).get("bob");
      await users(tx).put("ann", "Ann");
    });
    const { counters } = addReading(before, await scrape(), 1, 0).intervals[0]!;

    const [reads, writes] = [trafficOf(counters, ["Reads"]), trafficOf(counters, ["Writes"])];
    expect([reads.requests, writes.requests]).toEqual([2, 1]);
    expect([reads, writes].map(({ buckets }) => buckets.at(-1)![1])).toEqual([2, 1]);
    const posts = counters.filter(
      ({ name, labels }) => name === "requests_total" && labels["method"] === "POST",
    );
    expect(trafficOf(posts).requests).toBe(3);
  }));
