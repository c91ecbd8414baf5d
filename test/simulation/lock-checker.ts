/** The leader has a write to the key of a held lock refused, and no other write (U1, U2). A release deletes only a lock (U4). */
import {
  type ClientCommand,
  refusedOperation,
  type TransactionOperation,
} from "../../src/kv/command.ts";
import type { CommandResult } from "../../src/kv/result.ts";
import { check } from "../invariants/check.ts";
import type { Coverage } from "./coverage.ts";
import { describe } from "./describe.ts";
import { isSame } from "./equality.ts";
import type { ModelState } from "./model-state.ts";

const writtenKeyOf = (step: ClientCommand | TransactionOperation): string | null =>
  "key" in step && /^(put|touch|increment|limitedIncrement)$/.test(step.type) ? step.key : null;

/** Returns a sent command with the refusals that the committed one has in place of writes. */
export function withRefusals(sent: ClientCommand, committed: ClientCommand): ClientCommand {
  if (sent.type === "releaseLock" && committed.type === "releaseLock" && committed.key === "")
    return { ...sent, key: "" };
  if (committed.type !== "transaction") return sent;
  if (sent.type === "put") {
    const { requestId, floor, idempotency } = sent;
    const branches = { if: [], then: [refusedOperation], else: [] };
    return {
      type: "transaction",
      ...branches,
      requestId,
      floor,
      ...(idempotency && { idempotency }),
    };
  }
  if (sent.type !== "transaction") return sent;
  const refuse = (branch: "then" | "else"): TransactionOperation[] =>
    sent[branch].map((each, at) =>
      writtenKeyOf(each) !== null && isSame(committed[branch][at], refusedOperation)
        ? refusedOperation
        : each,
    );
  return { ...sent, then: refuse("then"), else: refuse("else") };
}

/** To be called for each command that was executed, with the rows before it. */
export function checkLockedKeys(
  sent: ClientCommand,
  logged: ClientCommand,
  result: CommandResult,
  { rows }: ModelState,
  coverage: Coverage,
): void {
  const isHeld = (step: ClientCommand | TransactionOperation): boolean => {
    const row = rows.get(writtenKeyOf(step) ?? "");
    return row !== undefined && row.lease?.split(".")[2] === String(row.createRevision);
  };
  const stepsOf = (command: ClientCommand, succeeded: boolean) =>
    command.type === "transaction" ? command[succeeded ? "then" : "else"] : [command];
  if (result.type === "refused" && result.counter !== undefined) {
    const [asked, step] = [sent, logged].map(
      (each) => stepsOf(each, result.counter!.succeeded)[result.at!]!,
    );
    if (writtenKeyOf(asked!) === null || !isSame(step, refusedOperation)) return;
    check(isHeld(asked!), "locked key", () => `${describe(sent)} is refused without a lock`);
    coverage.record("write to a held lock refused");
  }
  if (result.type !== "put" && result.type !== "transaction") return;
  const isNamed = (key: string | null): boolean =>
    sent.type === "transaction"
      ? sent.if.some((each) => each.key === key && each.condition.type === "created")
      : sent.type === "put" && sent.condition?.type === "revision";
  for (const step of stepsOf(sent, result.type === "put" || result.succeeded).filter(isHeld))
    check(isNamed(writtenKeyOf(step)), "locked key", () => `${describe(sent)} overwrites a lock`);
}

/** Checks the releases whose token is that of a lock. With any other revision, a release deletes the key that it has created. */
export class ReleaseChecker {
  readonly #tokens = new Set<number>();

  /** To be called for each command that was executed, with the rows before it. */
  executed(sent: ClientCommand, result: CommandResult, { rows }: ModelState): void {
    for (const { createRevision, lease } of rows.values())
      if (lease?.split(".")[2] === String(createRevision)) this.#tokens.add(createRevision);
    if (sent.type !== "releaseLock" || !this.#tokens.has(sent.token)) return;
    const { createRevision, modRevision, lease } = rows.get(sent.key) ?? {};
    const isLock =
      createRevision === sent.token &&
      (modRevision === sent.token || lease?.split(".")[2] === String(sent.token));
    check(isLock === (result.type === "deleted"), "locked key", () => {
      return `${describe(sent)} has the result ${result.type}`;
    });
  }
}
