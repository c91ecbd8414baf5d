import { changedKey, type Get, type Operation, type Value, writtenValue } from "./operation.ts";

/** The value number that stands for an absent value. */
export const absent = -1;

/** The value that an operation must find. Values are numbered; `absent` is one of them. */
export type Need =
  | { readonly type: "anything" | "impossible" }
  | { readonly type: "is" | "isNot"; readonly value: number }
  | { readonly type: "hasRevision" | "hasNotRevision"; readonly rev: number };

/** The effect of an operation on its key, according to its output. */
export interface RegisterStep {
  readonly operation: Operation;
  readonly call: number;
  /** The latest moment at which the step took effect. */
  deadline: number;
  readonly need: Need;
  /** The number of the value that the step writes; null when the step changes nothing. */
  readonly effect: number | null;
  /** The revision of the step's effect, if known. */
  readonly rev: number | null;
  /** The step's position among the mandatory steps by call time, or -1. */
  index: number;
  /**
   * The steps of a group differ only in their intervals; -1 for a step without a group. The groups
   * of mandatory steps and of optional ones are numbered separately.
   */
  group: number;
}

/** The operations on one key, prepared for the search. */
export interface KeyHistory {
  /** The values by number. */
  readonly values: readonly Value[];
  /** Steps that took effect, by call time. */
  readonly mandatory: readonly RegisterStep[];
  /**
   * Unknown writes whose effect nobody observed, by group and then by call time. The search needs
   * to try them only right before the next mandatory step.
   */
  readonly optional: readonly (readonly RegisterStep[])[];
  /** The number of mandatory steps that must find each value, by its number. */
  readonly observers: readonly number[];
  /** The number of steps that must or must not find each value, optional ones included. */
  readonly mentions: readonly number[];
  /** The mandatory writes with a known revision, in increasing order. */
  readonly byRevision: readonly RegisterStep[];
  /** Revisions that a compare-and-swap names and that a write of unknown revision may have. */
  readonly orphans: readonly number[];
  /**
   * The revisions that mandatory steps must find and whose value is unknown, in increasing order.
   */
  readonly sought: readonly number[];
}

/**
 * Numbers the values of a key and finds the operations that must have taken effect, and their
 * latest moment: the first return of an operation that observed them.
 *
 * @param operations all on one key, validated.
 */
export function prepareKey(operations: readonly Operation[]): KeyHistory {
  const possible = operations.filter(
    ({ op, status }) => status === "ok" || (status === "info" && op !== "get"),
  );
  const revisions = new KnownRevisions(possible);
  const numbers = new Map<Value, number>();
  const numberOf = (value: Value): number => numbers.getOrInsert(value, numbers.size);
  const steps = possible
    .map((operation) => stepOf(operation, numberOf, revisions))
    .sort((a, b) => a.call - b.call);
  const isMandatory = settleDeadlines(steps);
  const mandatory = steps.filter((step) => isMandatory.has(step));
  mandatory.forEach((step, index) => {
    step.index = index;
  });
  const observers = new Array<number>(numbers.size).fill(0);
  const mentions = [...observers];
  for (const { need, index } of steps) {
    if ((need.type !== "is" && need.type !== "isNot") || need.value === absent) continue;
    mentions[need.value]!++;
    if (need.type === "is" && index >= 0) observers[need.value]!++;
  }
  return {
    values: [...numbers.keys()],
    mandatory,
    optional: groupSteps(steps, isMandatory),
    observers,
    mentions,
    byRevision: mandatory
      .filter(({ effect, rev }) => effect !== null && rev !== null)
      .sort((a, b) => a.rev! - b.rev!),
    orphans: [...new Set(soughtBy(steps))].filter((rev) => !revisions.has(rev)),
    sought: soughtBy(mandatory),
  };
}

const soughtBy = (steps: readonly RegisterStep[]): number[] =>
  steps
    .flatMap(({ need }) => (need.type === "hasRevision" ? [need.rev] : []))
    .sort((a, b) => a - b);

/** The write of each known revision. */
class KnownRevisions {
  readonly #ofValue = new Map<Value, number>();
  readonly #toValue = new Map<number, Value | null>();

  constructor(operations: readonly Operation[]) {
    const revised = operations.filter(({ status, rev }) => status === "ok" && rev !== undefined);
    const reads = revised.filter((read): read is Get => read.op === "get" && read.output !== null);
    for (const write of revised.filter(changedKey)) this.#note(writtenValue(write), write.rev!);
    for (const read of reads) this.#note(read.output!, read.rev!);
  }

  has(rev: number): boolean {
    return this.#toValue.has(rev);
  }

  ofValue(value: Value): number | null {
    return this.#ofValue.get(value) ?? null;
  }

  /** The value that was written at `rev`; null when it was deleted or is unknown. */
  valueAt(rev: number): Value | null {
    return this.#toValue.get(rev) ?? null;
  }

  /**
   * The first statement about a revision counts; a contradicting one fits nowhere in the search.
   */
  #note(value: Value | null, rev: number): void {
    if (value !== null && !this.#ofValue.has(value)) this.#ofValue.set(value, rev);
    this.#toValue.getOrInsert(rev, value);
  }
}

function stepOf(
  operation: Operation,
  numberOf: (value: Value) => number,
  revisions: KnownRevisions,
): RegisterStep {
  const isKnown = operation.status === "ok";
  const value = writtenValue(operation);
  const hasEffect = !isKnown || changedKey(operation);
  const rev = isKnown && operation.rev !== undefined ? operation.rev : null;
  return {
    operation,
    call: operation.call,
    deadline: isKnown ? operation.return : Infinity,
    need: needOf(operation, numberOf, revisions),
    effect: hasEffect ? (value === null ? absent : numberOf(value)) : null,
    rev: value === null ? rev : revisions.ofValue(value),
    index: -1,
    group: -1,
  };
}

function needOf(
  operation: Operation,
  numberOf: (value: Value) => number,
  revisions: KnownRevisions,
): Need {
  switch (operation.op) {
    case "put":
      return { type: "anything" };
    case "get": {
      const { output = null, rev } = operation;
      if (output === null) return { type: "is", value: absent };
      const isPossible = rev === undefined || rev === revisions.ofValue(output);
      return isPossible ? { type: "is", value: numberOf(output) } : { type: "impossible" };
    }
    case "delete":
      return { type: operation.output === false ? "is" : "isNot", value: absent };
    case "cas": {
      const succeeds = operation.output !== false;
      const type = succeeds ? "is" : "isNot";
      if (!("to" in operation.input)) return { type, value: numberOf(operation.input[0]) };
      const { from_rev: rev } = operation.input;
      if (rev === 0) return { type, value: absent };
      const value = revisions.valueAt(rev);
      if (value !== null) return { type, value: numberOf(value) };
      return { type: succeeds ? "hasRevision" : "hasNotRevision", rev };
    }
  }
}

/**
 * An operation that finds a value follows the write of it, so that write took effect before the
 * deadline of the other. Returns the steps that took effect.
 */
function settleDeadlines(steps: readonly RegisterStep[]): ReadonlySet<RegisterStep> {
  const writers = new Map<number, RegisterStep>();
  for (const step of steps) {
    if (step.effect !== null && step.effect !== absent) writers.set(step.effect, step);
  }
  const open = steps.filter(({ operation }) => operation.status === "ok");
  const mandatory = new Set(open);
  for (let step = open.pop(); step !== undefined; step = open.pop()) {
    const { need } = step;
    const writer = need.type === "is" ? writers.get(need.value) : undefined;
    if (writer === undefined) continue;
    // If a value was found before it was written, the search reports the violation.
    const deadline = Math.max(writer.call, Math.min(writer.deadline, step.deadline));
    if (deadline === writer.deadline && mandatory.has(writer)) continue;
    writer.deadline = deadline;
    mandatory.add(writer);
    open.push(writer);
  }
  return mandatory;
}

/** Groups equal steps. Returns the optional ones by group. */
function groupSteps(
  steps: readonly RegisterStep[],
  mandatory: ReadonlySet<RegisterStep>,
): RegisterStep[][] {
  const named = new Set(
    steps.flatMap(({ need }) => (need.type === "is" || need.type === "isNot" ? [need.value] : [])),
  );
  const mandatoryGroups = new Map<string, RegisterStep[]>();
  const optionalGroups = new Map<string, RegisterStep[]>();
  for (const step of steps) {
    const { need, effect, rev } = step;
    const isAlone = rev !== null || (effect !== absent && named.has(effect!));
    if (effect === null || (isAlone && mandatory.has(step))) continue;
    const groups = mandatory.has(step) ? mandatoryGroups : optionalGroups;
    const name = JSON.stringify([need, isAlone || effect === absent ? effect : "unnamed"]);
    const group = groups.get(name);
    step.group = group === undefined ? groups.size : group[0]!.group;
    if (group === undefined) groups.set(name, [step]);
    else group.push(step);
  }
  return [...optionalGroups.values()];
}
