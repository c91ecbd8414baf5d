/** Measures the CPU time that each store's processes take for each operation. */
import { median } from "../median.ts";
import { startEtcd } from "../peers/etcd.ts";
import { startBulkObject, startQuorumkv } from "../stores.ts";
import type { Subject } from "../subject.ts";
import { connectToPeer, connectToStore } from "./clients.ts";
import type { Form, Operation, Peer } from "./operations.ts";
import { cpuUsOf, untilIdle } from "./processes.ts";

/** The medians of all rounds, in µs for each key or record; null for a store that was not measured. */
export interface CpuTimes extends Readonly<Record<"store" | Peer, number | null>> {
  readonly operation: Operation;
}

/** A busy machine must not cause elections. */
const settings = {
  HEARTBEAT_MS: "2000",
  ELECTION_MIN_MS: "20000",
  ELECTION_MAX_MS: "30000",
  SLEEP_AFTER_MS: "1000",
};

export async function measureCpu(
  operations: readonly Operation[],
  { rounds, hasEtcd }: { readonly rounds: number; readonly hasEtcd: boolean },
): Promise<CpuTimes[]> {
  const times: Record<"store" | Peer, Map<Operation, number>[]> = {
    store: [],
    plain: [],
    etcd: [],
  };
  const connect = (url: string) => connectToStore(url, fetch);
  for (let round = 0; round < rounds; round++) {
    const store = await startQuorumkv(3, settings);
    times.store.push(await measure(store, connect, operations, (each) => each.store));
    const plain = await startBulkObject();
    times.plain.push(await measure(plain, connectToPeer, operations, (each) => each.plain));
    if (!hasEtcd) continue;
    const etcd = await startEtcd();
    times.etcd.push(await measure(etcd, connectToPeer, operations, (each) => each.etcd));
  }
  return operations.map((operation) => {
    const of = (name: keyof typeof times): number | null => {
      const all = times[name].flatMap((round) => round.get(operation) ?? []);
      return all.length === 0 ? null : median(all) / operation.count;
    };
    return { operation, store: of("store"), plain: of("plain"), etcd: of("etcd") };
  });
}

/** Returns the CPU time of each operation in µs, and stops the store. */
async function measure<Client>(
  subject: Subject,
  connect: (url: string) => Client | Promise<Client>,
  operations: readonly Operation[],
  formOf: (operation: Operation) => Form<Client> | undefined,
): Promise<Map<Operation, number>> {
  try {
    const client = await connect(subject.origin);
    await untilIdle(subject.pids);
    const times = new Map<Operation, number>();
    for (const operation of operations) {
      const form = formOf(operation);
      if (form === undefined) continue;
      await form.prepare?.(client).then(() => untilIdle(subject.pids));
      const before = cpuUsOf(subject.pids);
      await form.run(client);
      // Followers and compactions continue after the response.
      times.set(operation, (await untilIdle(subject.pids)) - before);
    }
    return times;
  } finally {
    await subject.stop();
  }
}
