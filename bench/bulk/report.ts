import { table } from "../markdown.ts";
import type { CpuTimes } from "./cpu.ts";
import type { Operation, Peer } from "./operations.ts";
import { distanceMs, type Wait } from "./waits.ts";

const million = 1e6;
const replicas = 3;
const peerNames: Readonly<Record<Peer, string>> = { plain: "plain Durable Object", etcd: "etcd" };

/** Scales the waits to a million keys or records. A peer's wait is computed: one round trip for each request. */
export function tableOfWaits(waits: readonly Wait[], peers: readonly Peer[]): string {
  const computed = (form: Operation[Peer]): string =>
    form === undefined ? "–" : inMinutes(Math.max(1, million / form.perRequest) * distanceMs);
  return table(
    [
      "A million keys or records",
      "Minutes",
      ...peers.map((peer) => `${peerNames[peer]}, at least`),
    ],
    waits.map(({ operation, ms }) =>
      [operation.name, inMinutes((ms * million) / operation.count)].concat(
        peers.map((peer) => computed(operation[peer])),
      ),
    ),
  );
}

export const tableOfCpu = (times: readonly CpuTimes[]): string =>
  table(
    [
      "CPU time for a key or record",
      "µs",
      `÷ ${peerNames.plain}, which counts ${replicas} times for writes`,
      `÷ ${peerNames.etcd}`,
    ],
    times.map(({ operation: { name, isWrite }, store, plain, etcd }) => [
      name,
      rounded(store!),
      rounded(store! / plain! / (isWrite ? replicas : 1)),
      etcd === null ? "–" : rounded(store! / etcd),
    ]),
  );

const rounded = (value: number): string => value.toFixed(value < 10 ? 1 : 0);

const inMinutes = (ms: number): string => (ms < 6000 ? "under 0.1" : rounded(ms / 60_000));
