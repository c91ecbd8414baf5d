import type { PlatformMutant } from "./platform-mutants.ts";

const transfers = "test/replica/storage/transfers.slow.test.ts";

/** Errors that let a snapshot show more than one moment. */
export const snapshotMutants: readonly PlatformMutant[] = [
  {
    name: "snapshot-has-a-later-part",
    what: "a snapshot has the real part of a slow upload with the byte count of the empty one",
    in: "StoredUploads.checkpoint",
    find: "this.#keepCaptured(part);",
    replace: "",
    caughtBy: transfers,
    named: "show one moment",
  },
  {
    name: "snapshot-loses-a-discarded-upload",
    what: "a late part begins a discarded upload again, and deletes the parts that a snapshot has",
    in: "StoredUploads.checkpoint",
    find: "this.#keepCaptured({ upload, part });",
    replace: "void part;",
    caughtBy: "test/replica/storage/packed.slow.test.ts",
    named: "begins an aborted upload again",
  },
];
