// @module-tag long
/** Objects of one class can share an isolate, so the replicas of many busy namespaces must fit into one. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { createNamespaces } from "../support/clients/retrying-fetch.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";
import { Isolate, runRounds } from "./isolate.ts";

const value = "x".repeat(10_000);
const keys = 100;

/** Of all namespaces together. Each of seven then gets more than the 4 MiB of entries that a replica may keep in memory. */
const putsPerPhase = 3150;

/** Limits the rate, because the entries in flight to a slow replica grow with it. */
const maxPutsPerSecond = 500;

/** The fault of replica 3 in each phase. In the last phase, it catches up. */
const phases = { healthy: "resume", slow: "slow?ms=1500", down: "kill", back: "restart" };

test.for([
  [21, 64],
  [63, 96],
] as const)(
  "%i replicas that take writes of 10 KB stay below %i MB",
  async ([replicas, maxMb], context) => {
    const script = await bundleWorker(null, "src/cluster/local-worker.ts");
    const store = await Isolate.start(script, { REGIONS: "local" }, context);
    const names = Array.from({ length: replicas / 3 }, (_, i) => `busy-${i}`);
    await createNamespaces(store.url, names);
    const clients = 42;
    let n = 0;
    const put = (): Promise<unknown> => {
      const [name, key] = [names[n % names.length]!, Math.floor(n++ / names.length) % keys];
      const reply = store.send(`PUT /v1/ns/${name}/keys/${key}`, [200, 201], value);
      return Promise.all([reply, sleep((1000 * clients) / maxPutsPerSecond)]);
    };
    const peaksMb: Record<string, number> = {};
    for (const [phase, action] of Object.entries(phases)) {
      await store.send(`POST /_local/replicas/3/${action}`, [200]);
      for (let third = 0; third < 3; third++) {
        await runRounds(putsPerPhase / 3, clients, put);
        peaksMb[phase] = Math.max(peaksMb[phase] ?? 0, Math.round(await store.megabytes()));
      }
    }
    console.log(`${replicas} replicas, in MB: ${JSON.stringify(peaksMb)}`);
    expect(Math.max(...Object.values(peaksMb))).toBeLessThan(maxMb);
  },
);
