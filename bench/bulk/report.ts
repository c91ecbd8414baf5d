import { rounded, table } from "../markdown.ts";
import type { Peer } from "./operations.ts";
import { distanceMs, type Wait } from "./waits.ts";

const million = 1e6;
const peerNames: Readonly<Record<Peer, string>> = { plain: "plain Durable Object", etcd: "etcd" };

/** Scales the waits to a million keys or records. A peer's wait is computed: one round trip for each request. */
export function tableOfWaits(waits: readonly Wait[], peers: readonly Peer[]): string {
  const computed = (perRequest: number | undefined): string =>
    perRequest === undefined ? "–" : inMinutes(Math.max(1, million / perRequest) * distanceMs);
  return table(
    [
      "A million keys or records",
      "Minutes",
      ...peers.map((peer) => `${peerNames[peer]}, at least`),
    ],
    waits.map(({ operation, ms }) =>
      [operation.name, inMinutes((ms * million) / operation.count)].concat(
        peers.map((peer) => computed(operation.perRequest[peer])),
      ),
    ),
  );
}

const inMinutes = (ms: number): string => (ms < 6000 ? "under 0.1" : rounded(ms / 60_000));
