import type { RequestDraft } from "../../src/base/draft.ts";
import type { StagedKey } from "../../src/kv/command.ts";
import type { Random } from "../../src/raft/random.ts";
import type { Coverage } from "./coverage.ts";
import { type Outcome, resultIn } from "./edge.ts";

export interface RestorePorts {
  readonly random: Random;
  readonly coverage: Coverage;
  /** Null when the response is lost. */
  readonly send: (draft: RequestDraft) => Promise<Outcome | null>;
  readonly newKey: () => StagedKey;
  /** Never returns the same text twice. */
  readonly newSession: () => string;
}

/** The restores of all clients, so that they get in each other's way. */
const restoreNames = ["monday", "tuesday"] as const;

/** Attempts to send a piece after which the client gives up. */
const maxAttempts = 4;

/** Restores a namespace in pieces, as the edge does, and repeats each piece that fails. */
export async function restore(ports: RestorePorts): Promise<void> {
  const { random, coverage } = ports;
  const name = restoreNames[random.between(0, 1)]!;
  const pieces = Array.from({ length: random.between(1, 3) }, () =>
    Array.from({ length: random.between(0, 4) }, ports.newKey),
  );
  // Some clients send a wrong count, as of a truncated file.
  const total = pieces.flat().length + (random.between(0, 9) === 0 ? 1 : 0);
  for (const [i, keys] of pieces.entries()) {
    const isLast = i === pieces.length - 1;
    let isDone = false;
    for (let attempt = 0; attempt < maxAttempts && !isDone; attempt++) {
      if (attempt > 0) coverage.record("piece of a restore repeated");
      const outcome = await sendPiece(ports, name, i + 1, keys, isLast ? total : null);
      if (outcome === "refused") return;
      isDone = outcome === "done";
    }
    // Some clients give up in the middle.
    if (!isDone || random.between(0, 9) === 0) return;
  }
  // Others have lost the last response.
  if (random.between(0, 2) === 0) {
    await sendPiece(ports, name, pieces.length, pieces.at(-1)!, total);
  }
}

async function sendPiece(
  { random, send, newSession, coverage }: RestorePorts,
  name: string,
  piece: number,
  keys: readonly StagedKey[],
  total: number | null,
): Promise<"done" | "refused" | "failed"> {
  const session = newSession();
  const resultOf = async (draft: RequestDraft) => resultIn(await send(draft));
  const begun = await resultOf({ type: "openPiece", restore: name, piece, session });
  if (begun === null) return "failed";
  if (begun.type === "restoreFinished") {
    coverage.record("last piece of a finished restore repeated");
    return "done";
  }
  if (begun.type !== "pieceBegun") return "refused";
  for (let at = begun.lines; at < keys.length;) {
    const next = at + random.between(1, keys.length - at);
    const progress = { lines: next, digest: `${piece}/${next}` };
    const staged = { type: "stageKeys", session, keys: keys.slice(at, next), progress } as const;
    const result = await resultOf(staged);
    if (result === null) return "failed";
    if (result.type !== "staged") return "refused";
    at = next;
  }
  const counts = { imported: keys.length, leased: 0, expired: 0 };
  const ended = await resultOf({ type: "endPiece", session, counts, total });
  if (ended === null) return "failed";
  return ended.type === "pieceEnded" || ended.type === "keysReplaced" ? "done" : "refused";
}
