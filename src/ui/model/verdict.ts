/** The verdict on a namespace that all pages show. The store finds the reasons, so that the pages cannot disagree. */
import { type AttentionReason, attentionReasons } from "../../protocol/store-status.ts";
import { toSentence } from "./format.ts";
import type { Health } from "./replicas.ts";

export interface Verdict {
  readonly level: Health["level"];
  readonly label: string;
}

/** @param reason the worst reason why the namespace needs attention. */
export function verdictOf(reason: AttentionReason | undefined, isFull: boolean): Verdict {
  if (isFull && reason !== "no_majority") return { level: "bad", label: "Full" };
  if (reason === undefined) return { level: "good", label: "Healthy" };
  const level = reason === "no_majority" ? "bad" : "warning";
  return { level, label: toSentence(attentionReasons[reason]) };
}
