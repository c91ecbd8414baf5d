import type { RequestDraft } from "../../src/base/draft.ts";
import type { Random } from "../../src/raft/random.ts";
import type { Coverage } from "./coverage.ts";
import { type Outcome, resultIn } from "./edge.ts";
import type { RequestGenerator } from "./request-generator.ts";

export interface UploadPorts {
  readonly random: Random;
  readonly coverage: Coverage;
  readonly drafts: RequestGenerator;
  /** Null when the response is lost. */
  readonly send: (draft: RequestDraft) => Promise<Outcome | null>;
}

/**
 * Uploads a value and puts it, as the edge does for a slow client: empty parts keep the upload alive until the real
 * part replaces them. The value has one short part, because messages of the simulator are small.
 */
export async function upload(
  { random, coverage, drafts, send }: UploadPorts,
  id: string,
): Promise<void> {
  const data = drafts.value();
  const keepAlives = Array.from({ length: random.between(0, 2) }, () => new Uint8Array());
  for (const each of [...keepAlives, data]) {
    const result = resultIn(await send({ type: "stage", upload: id, part: 0, data: each }));
    if (result?.type !== "staged") return;
  }
  const large = { upload: id, size: data.byteLength };
  const result = resultIn(await send({ ...drafts.put(), value: new Uint8Array(), large }));
  if (result?.type === "put" && keepAlives.length > 0) coverage.record("slow upload completed");
}
