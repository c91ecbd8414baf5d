import type { ClientCommand, Expiry, TransactionOperation } from "../../kv/command.ts";

/**
 * Postpones absolute expiry times by as much as the group's time is ahead of real time, so that
 * values live as long as the client wants. A clock that was set forward for too long leaves the
 * group ahead, because its time never goes back.
 */
export function postponeExpiry(command: ClientCommand, byMs: number): ClientCommand {
  if (byMs === 0) return command;
  switch (command.type) {
    case "put":
      return withLaterExpiry(command, byMs);
    case "transaction": {
      const postpone = (operation: TransactionOperation): TransactionOperation =>
        "expiry" in operation ? withLaterExpiry(operation, byMs) : operation;
      return {
        ...command,
        then: command.then.map(postpone),
        else: command.else.map(postpone),
      };
    }
    case "stageKeys": {
      const keys = command.keys.map((key) =>
        key.expiresMs === undefined ? key : { ...key, expiresMs: key.expiresMs + byMs },
      );
      return { ...command, keys };
    }
    default:
      return command;
  }
}

const withLaterExpiry = <T extends { readonly expiry?: Expiry }>(value: T, byMs: number): T =>
  value.expiry?.type === "at"
    ? { ...value, expiry: { type: "at", expiresMs: value.expiry.expiresMs + byMs } }
    : value;

export const hasAbsoluteExpiry = (command: ClientCommand): boolean =>
  command.type === "transaction"
    ? [...command.then, ...command.else].some(expiresAtTime)
    : command.type === "stageKeys"
      ? command.keys.some(({ expiresMs }) => expiresMs !== undefined)
      : expiresAtTime(command);

const expiresAtTime = (write: ClientCommand | TransactionOperation): boolean =>
  "expiry" in write && write.expiry?.type === "at";
