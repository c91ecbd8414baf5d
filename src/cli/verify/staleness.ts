import { describeOperation } from "../../linearizability/notation.ts";
import { changedKey, type Operation } from "../../linearizability/operation.ts";
import type { Recording, WeakRead } from "./recording.ts";
import { maxStalenessMs } from "./request.ts";

/**
 * Checks that reads show what their level promises: in a session all that the client has seen, and at the level
 * `bounded` all writes that are old enough.
 *
 * @returns null, or a description of the first read that is too old.
 */
export function checkStaleness({ operations, weakReads }: Recording): string | null {
  const byKey = Map.groupBy(operations, ({ key }) => key);
  for (const read of weakReads) {
    if (read.rev === undefined) continue;
    const missed = (byKey.get(read.key) ?? []).find(
      (each) => isPromised(read, each) && each.rev! > read.rev!,
    );
    if (missed === undefined) continue;
    return `A read at the consistency level ${read.level} is too old:\n  ${describeOperation(missed)}\n  ${describeOperation(read)}`;
  }
  return null;
}

/** True if a read must show the value that an earlier operation has written or found. */
function isPromised({ level, client, call }: WeakRead, earlier: Operation): boolean {
  const showsValue = changedKey(earlier) || (earlier.op === "get" && earlier.output !== null);
  if (earlier.status !== "ok" || earlier.rev === undefined || !showsValue) return false;
  if (level === "session") return earlier.client === client && earlier.return <= call;
  return level === "bounded" && earlier.return < call - maxStalenessMs * 1e6;
}
