/**
 * Finds out what a write would do to a namespace that is missing or deleted. The real state machine executes
 * the write on tables that stay empty and only notice what would be stored. So no second list of the writes
 * that create a namespace has to be kept in step with it.
 */
import type { ClientCommand } from "../../kv/command.ts";
import { DedupWindow, dedupWindowSize } from "../../kv/dedup/dedup-window.ts";
import { IdempotencyRecords } from "../../kv/dedup/idempotency.ts";
import type { CommandResult } from "../../kv/result.ts";
import { initialMachineState, isDeleted, StateMachine } from "../../kv/state-machine.ts";
import { createEmptyTables } from "./empty-tables.ts";

/** A namespace that does not exist is like a deleted one. */
const missingState = { ...initialMachineState, deletedAt: initialMachineState.revision };

/**
 * Returns the result of a write that changes nothing in a namespace that does not exist; null for
 * other writes, which need a group.
 */
export function resultWithoutEffect(command: ClientCommand): CommandResult | null {
  const { result, creates, hasWritten } = execute(command);
  // The edge has seen a later state, so the group exists, and this replica has lost its storage.
  const isFromLaterState = result.type === "expired";
  return hasWritten || creates || isFromLaterState ? null : result;
}

/** True if a write would create a namespace that is deleted. */
export const createsNamespace = (command: ClientCommand): boolean =>
  execute({ ...command, floor: 0 }).creates;

/** Executes a write without storage. */
function execute(command: ClientCommand): {
  readonly result: CommandResult;
  /** True if the namespace exists afterwards. */
  readonly creates: boolean;
  /** True if any row would be stored, even a mere record under an idempotency key. */
  readonly hasWritten: boolean;
} {
  let hasWritten = false;
  const { idempotencyRecords, ...tables } = createEmptyTables(() => (hasWritten = true));
  const machine = new StateMachine(
    {
      ...tables,
      dedupWindow: new DedupWindow(() => [], dedupWindowSize),
      idempotency: new IdempotencyRecords(idempotencyRecords),
      deleteState: () => {},
    },
    missingState,
  );
  const { timeFloor: _, ...logged } = command;
  const [result] = machine.apply(1, [logged]);
  return { result: result!, creates: !isDeleted(machine.state), hasWritten };
}
