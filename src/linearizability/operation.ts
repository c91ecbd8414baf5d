/**
 * The outcome of an operation. `ok`: it was acknowledged. `fail`: it did not take effect, and never
 * will. `info`: unknown; it may take effect at any moment after its call, or never.
 */
export type OperationStatus = "ok" | "fail" | "info";

/** A value in a history. No two writes to a key write the same one. */
export type Value = string | number;

interface Common {
  readonly client: string;
  readonly key: string;
  /**
   * When the client sent the request and when it stopped waiting, in ns of one monotonic clock.
   * Both ends belong to the operation, so two that touch are concurrent. After an `info`, `return`
   * is only the time at which the client went on to its next request; Infinity, written as null, if
   * it never did.
   */
  readonly call: number;
  readonly return: number;
  readonly status: OperationStatus;
  /**
   * The revision of a write, or of the value that a read found. A get, delete or refused compare-
   * and-swap that changed nothing and found no value returns the store's revision at that moment.
   */
  readonly rev?: number;
}

export interface Get extends Common {
  readonly op: "get";
  /** The value, null when absent. Only operations with the status `ok` have an output. */
  readonly output?: Value | null;
}

export interface Put extends Common {
  readonly op: "put";
  readonly input: Value;
}

export interface Delete extends Common {
  readonly op: "delete";
  /** True if the key had a value. */
  readonly output?: boolean;
}

export interface Cas extends Common {
  readonly op: "cas";
  readonly input: CasInput;
  /** True if the condition was met and the value written. */
  readonly output?: boolean;
}

/**
 * The condition and the new value: the expected value and its successor, or the revision of the
 * expected value, 0 for an absent key.
 */
export type CasInput =
  | readonly [from: Value, to: Value]
  | { readonly from_rev: number; readonly to: Value };

/**
 * One request as its client saw it, and a line of a history file:
 *
 * ```
 * {"client":"c1","op":"put","key":"k","input":"a","call":1,"return":2,"status":"ok","rev":7}
 * {"client":"c2","op":"get","key":"k","output":"a","call":3,"return":4,"status":"ok","rev":7}
 * {"client":"c1","op":"cas","key":"k","input":["a","b"],"output":true,"call":5,"return":6,"status":"ok"}
 * {"client":"c1","op":"cas","key":"k","input":{"from_rev":0,"to":"c"},"call":7,"return":9,"status":"info"}
 * {"client":"c2","op":"delete","key":"k","output":true,"call":8,"return":9,"status":"ok"}
 * ```
 */
export type Operation = Get | Put | Delete | Cas;

/** The value that an operation writes if it takes effect; null if it writes none. */
export function writtenValue(operation: Operation): Value | null {
  switch (operation.op) {
    case "put":
      return operation.input;
    case "cas":
      return "to" in operation.input ? operation.input.to : operation.input[1];
    case "get":
    case "delete":
      return null;
  }
}

/** True if an operation was acknowledged and changed its key. */
export function changedKey(operation: Operation): boolean {
  if (operation.status !== "ok" || operation.op === "get") return false;
  return operation.op === "put" || operation.output === true;
}

/** The operation without its output, as if only `status` were known. */
export function withoutAnswer(operation: Operation, status: "info" | "fail"): Operation {
  const { rev: _, ...open } = operation;
  if (open.op === "put") return { ...open, status };
  const { output: __, ...rest } = open;
  return { ...rest, status };
}
