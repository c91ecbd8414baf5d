import { expect, test } from "vitest";
import type { InstallSnapshotRequest } from "../../../../src/raft/messages.ts";
import { asIndex, asTerm, zeroEntryId } from "../../../../src/raft/types.ts";
import { SnapshotRoom, snapshotRoomBytes } from "../../../../src/replica/storage/snapshots/room.ts";
import { append, DriverHarness } from "../../../support/replica/driver-harness.ts";

const chunkOf = (size: number): InstallSnapshotRequest => ({
  type: "installSnapshotRequest",
  from: "2",
  to: "1",
  term: asTerm(1),
  snapshot: zeroEntryId,
  configuration: { voters: [], outgoing: [], learners: [], nextId: asIndex(1), epoch: 1 },
  shipment: 1,
  chunk: 0,
  data: new Uint8Array(size),
  isLast: false,
});

test("A snapshot is refused from the first chunk on that does not fit, and so are later ones", () => {
  let usedBytes = 800;
  let warnings = 0;
  const room = new SnapshotRoom(
    () => usedBytes,
    1000,
    () => warnings++,
  );
  expect(room.accepts(chunkOf(200))).toBe(true);
  usedBytes = 1000;
  expect(room.accepts(chunkOf(1))).toBe(false);
  // A new transfer would begin by deleting the chunks of the last one, only to fail again.
  usedBytes = 500;
  expect(room.accepts(chunkOf(1))).toBe(false);
  expect(warnings).toBe(1);
  expect(room.accepts(append({}))).toBe(true);
});

test("A full replica refuses snapshots in requests and in responses", () => {
  const receivers: ((bench: DriverHarness) => void)[] = [
    ({ driver }) => void driver.receiveRequest("2", [chunkOf(1)]),
    ({ driver }) => driver.receiveResponse([chunkOf(1)]),
  ];
  for (const receive of receivers) {
    const bench = new DriverHarness();
    bench.storage.usedBytes = snapshotRoomBytes;
    receive(bench);
    expect(bench.takeTrace()).toEqual(["no room for a snapshot"]);
  }
});
