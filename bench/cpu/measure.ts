/** Measures the CPU time that each store's processes take for each operation. */
import { hasEtcd, startEtcd } from "../peers/etcd.ts";
import { startBulkObject, startQuorumkv } from "../stores.ts";
import type { Subject } from "../subject.ts";
import { etcdAt } from "./etcd.ts";
import type { Operation } from "./operations.ts";
import { plainObjectAt } from "./plain.ts";
import { cpuUsOf, untilIdle } from "./processes.ts";
import { quorumkvAt } from "./quorumkv.ts";
import type { Store } from "./store.ts";

/** In µs for each unit of an operation. */
export interface Time {
  readonly servers: number;
  readonly client: number;
}

export interface Times {
  readonly operation: Operation;
  readonly quorumkv: Time;
  readonly plain: Time;
  /** Undefined if etcd is not installed. */
  readonly etcd: Time | undefined;
}

interface Running {
  readonly pids: readonly number[];
  readonly store: Store;
}

/** A busy machine must not cause elections, and idle stores must take no CPU time. */
const settings = {
  HEARTBEAT_MS: "2000",
  ELECTION_MIN_MS: "20000",
  ELECTION_MAX_MS: "30000",
  SLEEP_AFTER_MS: "1000",
};
const etcdFlags = ["--heartbeat-interval=500", "--election-timeout=5000"];

/** Runs each operation on all stores in direct succession, because the speed of a shared machine changes. */
export async function measureAll(operations: readonly Operation[]): Promise<Times[]> {
  await using started = new AsyncDisposableStack();
  const connect = async (
    subject: Subject,
    storeAt: (url: string) => Store | Promise<Store>,
  ): Promise<Running> => {
    started.defer(() => subject.stop());
    const store = await storeAt(subject.origin);
    started.defer(() => store.close?.());
    return { pids: subject.pids, store };
  };
  const all = [
    await connect(await startQuorumkv(3, settings), quorumkvAt),
    await connect(await startBulkObject(), plainObjectAt),
    ...(hasEtcd() ? [await connect(await startEtcd(etcdFlags), etcdAt)] : []),
  ];
  const measured: Times[] = [];
  for (const operation of operations) {
    const pending: Promise<Time>[] = [];
    for (const running of all) pending.push((await measure(running, operation)).time);
    const [quorumkv, plain, etcd] = await Promise.all(pending);
    const cells = Object.entries({ quorumkv, plain, etcd }).map(
      ([name, time]) => `${name} ${time?.servers.toFixed(2) ?? "–"}`,
    );
    console.log(`  ${operation.name.padEnd(40)}${cells.map((cell) => cell.padEnd(22)).join("")}`);
    measured.push({ operation, quorumkv: quorumkv!, plain: plain!, etcd });
  }
  return measured;
}

/** Resolves after the last response. `time` follows once the store is idle, while the next store already runs. */
async function measure(
  { pids, store }: Running,
  { prepare, run, calls, units, isWrite }: Operation,
): Promise<{ readonly time: Promise<Time> }> {
  await prepare?.(store).then(() => untilIdle(pids));
  const warmUps = Math.floor(calls / 2);
  for (let call = 0; call < warmUps; call++) await run(store, call);
  if (isWrite && warmUps > 0) await untilIdle(pids);
  const [serversBefore, clientBefore] = [cpuUsOf(pids), process.cpuUsage()];
  for (let call = 0; call < calls; call++) await run(store, warmUps + call);
  const { user, system } = process.cpuUsage(clientBefore);
  // Followers and compactions continue after the response to a write.
  const after = isWrite ? untilIdle(pids) : Promise.resolve(cpuUsOf(pids));
  return {
    time: after.then((serversAfter) => ({
      servers: (serversAfter - serversBefore) / calls / units,
      client: (user + system) / calls / units,
    })),
  };
}
