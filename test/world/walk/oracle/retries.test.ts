import { expect, test } from "vitest";
import { type Attempt, type Call, History } from "../history.ts";
import type { Lifetime } from "../model.ts";
import { toWrites } from "./retries.ts";

const callAt = (time: number, status: number) =>
  ({ began: time, ended: time + 1, status, headers: new Headers(), json: null }) as Call;

test.each<[string, Lifetime, boolean, string]>([
  ["lock across a deletion", { lease: "7", isGranted: true }, true, "?"],
  ["lock without a deletion", { lease: "7", isGranted: true }, false, "7"],
  ["put with a lease across a deletion", { lease: "7" }, true, "7"],
])(
  "After a lost response, a retried %s has the expected lease",
  (_, lifetime, isDeleted, lease) => {
    const history = new History();
    if (isDeleted) history.deletions.push(callAt(20, 204));
    const attempts: Attempt[] = [
      { call: callAt(10, 0), answer: "unknown" },
      {
        call: callAt(30, 200),
        answer: { branch: "then", results: [1], revision: 9, hasChanged: true },
      },
    ];
    const put = { op: "put", key: "l/a", value: "v", metadata: null, lifetime } as const;
    const writes = toWrites(history, { txn: { if: [], then: [put] }, attempts });
    expect(writes).toHaveLength(isDeleted ? 2 : 1);
    expect(writes[0]!.txn.then).toMatchObject([{ lifetime: { lease } }]);
  },
);
