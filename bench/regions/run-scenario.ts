/**
 * The child process of one scenario. It starts the stores, sends the measurements to its parent, and kills the stores.
 * If it is killed itself, a guard kills each of their processes: see src/cluster/runtime-process.ts. The guards and the
 * proxies last as long as this process, which is why each scenario has its own.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { hasEtcd } from "../peers/etcd.ts";
import { EtcdStore } from "./etcd.ts";
import { Network } from "./network.ts";
import { QuorumKVStore } from "./quorumkv.ts";
import { scenarios } from "./scenarios.ts";
import type { Store } from "./store.ts";
import {
  type Measurement,
  checkIncrements,
  existingNamespacesOf,
  sendCalls,
  warmUpMs,
} from "./traffic.ts";

const [name, seconds, folder] = process.argv.slice(2) as [string, string, string];
const scenario = { ...scenarios[name]!, seconds: Number(seconds) };
const network = new Network();
const options = {
  folder,
  network,
  clientRegions: scenario.clientRegions,
  namespaces: existingNamespacesOf(scenario),
};
const stores: Store[] = [
  new QuorumKVStore(options),
  ...(hasEtcd() ? [new EtcdStore(options)] : []),
];

/** Only the table of faults shows terms. Asking a frozen replica for them takes a second for each namespace. */
const termsOf = async (store: Store): Promise<number> =>
  scenario.write === "increment" ? store.terms() : 0;

async function measure(): Promise<Measurement[]> {
  // One after the other, so that no store takes a port that the other one has found free.
  for (const store of stores) await store.start();
  const terms = await Promise.all(stores.map(termsOf));
  const zeroMs = performance.now() + warmUpMs;
  const measurements = stores.map(async (store, i) => {
    const calls = await sendCalls(store, scenario, zeroMs);
    const [endTerms, violations] = await Promise.all([
      termsOf(store),
      checkIncrements(store, scenario, calls),
    ]);
    return { store: store.name, calls, newTerms: endTerms - terms[i]!, violations };
  });
  await sleep(warmUpMs);
  scenario.fault?.(network, stores);
  return Promise.all(measurements);
}

/** Resolves after a signal, or when the parent has gone. */
const interruption = new Promise<null>((resolve) => {
  for (const event of ["SIGINT", "SIGTERM", "SIGHUP", "disconnect"])
    process.on(event, () => resolve(null));
});

try {
  const measurements = await Promise.race([measure(), interruption]);
  if (measurements !== null) await new Promise((resolve) => process.send!(measurements, resolve));
} catch (error) {
  console.error(error);
}
await Promise.all(stores.map((store) => store.stop()));
process.exit();
