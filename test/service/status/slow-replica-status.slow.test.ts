/** The status and the metrics of replicas that respond late. */
import { expect, test, vi } from "vitest";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import { Tenants } from "../../world/tenants.ts";
import { wakes } from "../../world/wakes.ts";

test.each([
  ["latency", "enam", "1", 250],
  ["latency", "enam", "1", 2000],
  ["flush", "enam", "1", 250],
  ["latency", "weur", "3", 5000],
] as const)(
  "A replica with a %s fault in %s (id %s, pauses of %i ms) is named until it recovers",
  (kind, region, id, gapMs) =>
    new Tenants().run(["shop"], async (store) => {
      const { world } = store;
      const shown = async () => ({
        cli: (await store.cli("cluster status --namespace shop")).stdout.match(
          /^\d(?= .* degraded$)/gm,
        ),
        metrics: (await store.send("GET", "/metrics?ns=shop")).match(
          /(?<=replica_degraded.*replica=")\d(?=.* 1$)/gm,
        ),
        reasons: (await store.reasons())["shop"],
      });
      using warn = vi.spyOn(console, "warn");
      const fault = world.degrade({ region, kind, degree: 700 });
      for (let i = 0; i < 30; i++) {
        await store.send("PUT", "/keys/a?timeout=2s", "1").catch(() => {});
        await world.pause(gapMs);
      }
      expect(fault.hits).toBeGreaterThan(0);
      expect(await shown()).toEqual({ cli: [id], metrics: [id], reasons: "degraded_replica" });
      const reason = /replica 1 is degraded, so|leader 1 .* so an election follows/;
      expect(reason.test(warn.mock.calls.join("\n"))).toBe(id === "1");
      world.recover(region);
      // Scrapes keep the leader in memory, but make it call nobody.
      for (let i = 0; i < 9; i++) {
        await world.pause(5000);
        await store.scrape();
      }
      const isWoken = await wakes(world, async () => {
        expect(await shown()).toEqual({ cli: null, metrics: null, reasons: "" });
      });
      expect(isWoken).toBe(false);
    }),
);

test.each([
  ["/metrics", /^quorumkv_attention/gm],
  ["/metrics?ns=a&ns=b&ns=c", /^quorumkv_up.* 0$/gm],
])("%s reports only the failures that recur", (path, failure) =>
  new Tenants().run(["a", "b", "c"], async (store) => {
    const called = new Set<string>();
    let adapted: EdgeBindings | undefined;
    store.adapt = ({ REPLICA, ...env }) => {
      const get = (name: string, options: object) => ({
        async fetch(url: string, init: RequestInit) {
          const hangs = /^a\/\d/.test(name) || (/^[bc]\/\d/.test(name) && !called.has(name));
          if (!hangs) return REPLICA.get(name as never, options).fetch(url, init);
          await new Promise((resolve) => init.signal!.addEventListener("abort", resolve));
          called.add(name);
          throw init.signal!.reason;
        },
      });
      return (adapted ??= {
        ...env,
        REPLICA: { idFromName: (name: string) => name, get },
      } as never);
    };
    expect((await store.send("GET", path)).match(failure)).toHaveLength(1);
    expect(called.size).toBe(9);
  }),
);
