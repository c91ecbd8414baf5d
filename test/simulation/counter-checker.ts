import type { RequestDraft, WriteDraft } from "../../src/base/draft.ts";
import type { ClientResult } from "../../src/protocol/client.ts";
import { check } from "../invariants/check.ts";

/** Keys whose values are only incremented. */
export const counterKeys = ["n0", "n1"] as const;

/** The increase of each counter. */
type Sums = ReadonlyMap<string, number>;

/** A counting request, however often it is sent. */
interface Count {
  /** The largest amount that it can add. */
  readonly most: Sums;
  /** Attempts with an unknown outcome. */
  inDoubt: number;
  /** The amount that it has added, once a client knows. */
  added: Sums | null;
}

/** One attempt at a counting request. Its outcome is reported once, if it becomes known. */
export interface CounterAttempt {
  /** A client received the result of the request. */
  readonly complete: (result: ClientResult) => void;
  /** A client learned that this attempt had no effect. */
  readonly fail: () => void;
}

/**
 * Sums up acknowledged increments, so that at the end none is missing or applied twice. Independent
 * of revisions, logs and the model.
 */
export class CounterChecker {
  readonly #counts = new Map<string, Count>();
  #unnamed = 0;

  /** Begins an attempt. Returns null for a request that does not count. */
  begin(draft: RequestDraft): CounterAttempt | null {
    const most = mostOf(draft);
    if (most === null) return null;
    const name = nameOf(draft as WriteDraft) ?? `#${this.#unnamed++}`;
    const count = this.#counts.get(name) ?? { most, inDoubt: 0, added: null };
    this.#counts.set(name, count);
    count.inDoubt++;
    return {
      complete: (result) => {
        const outcome = result.type === "replayed" ? result.result : result;
        if (outcome.type === "reused") count.inDoubt--;
        else count.added = addedBy(draft, outcome);
      },
      fail: () => count.inDoubt--,
    };
  }

  /** Checks the final value of a counter. */
  checkValue(key: string, value: number): void {
    const all = [...this.#counts.values()];
    const sum = (sums: readonly Sums[]): number =>
      sums.reduce((total, each) => total + (each.get(key) ?? 0), 0);
    const least = sum(all.flatMap(({ added }) => added ?? []));
    const open = all.filter(({ added, inDoubt }) => added === null && inDoubt > 0);
    const most = least + sum(open.map((each) => each.most));
    check(value >= least && value <= most, "counters", () => {
      return `${key} is ${value}, expected ${least} to ${most}`;
    });
  }
}

function nameOf({ idempotency }: WriteDraft): string | null {
  return idempotency === undefined ? null : `${idempotency.name}=${idempotency.fingerprint}`;
}

/** The largest amount that a request can add; null for a request that does not count. */
function mostOf(draft: RequestDraft): Sums | null {
  if (draft.type === "put" && isCounter(draft.key)) return new Map([[draft.key, 1]]);
  if (draft.type !== "transaction") return null;
  const [one, other] = [draft.then, draft.else].map((list) => sumOf(list, () => true));
  const keys = new Set([...one!.keys(), ...other!.keys()]);
  if (keys.size === 0) return null;
  return new Map([...keys].map((key) => [key, Math.max(one!.get(key) ?? 0, other!.get(key) ?? 0)]));
}

function addedBy(draft: RequestDraft, outcome: ClientResult): Sums {
  if (draft.type === "put") return outcome.type === "put" ? new Map([[draft.key, 1]]) : new Map();
  if (draft.type !== "transaction" || outcome.type !== "transaction") return new Map();
  const operations = outcome.succeeded ? draft.then : draft.else;
  return sumOf(operations, (place) => outcome.results[place]?.type === "incremented");
}

type Operations = (WriteDraft & { readonly type: "transaction" })["then"];

function sumOf(operations: Operations, counts: (place: number) => boolean): Map<string, number> {
  const sums = new Map<string, number>();
  for (const [place, operation] of operations.entries()) {
    const isIncrement = operation.type === "increment" || operation.type === "limitedIncrement";
    if (!isIncrement || !isCounter(operation.key) || !counts(place)) continue;
    sums.set(operation.key, (sums.get(operation.key) ?? 0) + operation.by);
  }
  return sums;
}

const isCounter = (key: string): boolean => (counterKeys as readonly string[]).includes(key);
