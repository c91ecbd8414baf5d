import { dedupWindowSize } from "../../src/kv/dedup/dedup-window.ts";
import type { ClientBatchResult } from "../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { replicaPaths } from "../../src/protocol/replica-call.ts";
import type { World } from "./world.ts";

const writesPerCall = 1024;

/** Sends a batch of client requests to an object, as an edge does. */
export async function sendBatch(
  world: World,
  name: string,
  batch: unknown,
): Promise<ClientBatchResult> {
  const response = await world.callObject(name, replicaPaths.client, {
    method: "POST",
    body: toBytes(batch),
  });
  return fromBytes<ClientBatchResult>(await response.arrayBuffer());
}

/**
 * Makes the namespace `shop` forget all its writes so far, by more empty transactions than the dedup window holds.
 * They need no tick, and change no revision, unless `then` has a write. Returns the new sequence number.
 */
export async function fillWindow(
  world: World,
  leader: string,
  then: readonly unknown[] = [],
): Promise<number> {
  const send = (requests: readonly unknown[]): Promise<ClientBatchResult> =>
    sendBatch(world, world.replica(leader).name, { version: 2, edgeBootstraps: true, requests });
  const { sequence: first } = await send([]);
  let floor = first;
  while (floor <= first + dedupWindowSize) {
    const empty = { type: "transaction", if: [], then, else: [], floor };
    const { sequence, results } = await send(
      Array.from({ length: writesPerCall }, (_, n) => ({
        ...empty,
        requestId: `fill-${empty.floor}-${n}`,
      })),
    );
    if (sequence === floor) throw new Error(`replica ${leader} responds ${results[0]?.type}`);
    floor = sequence;
  }
  return floor;
}
