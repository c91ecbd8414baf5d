import type { ClientCommand } from "../../kv/command.ts";
import type { StateMachine } from "../../kv/state-machine.ts";

/**
 * Returns the commands that the leader queues before a client's command. A client could send them too, so replicas of
 * all releases apply them alike. They expire with the client's command, and its retry does not execute them again.
 */
export function preparationsFor(command: ClientCommand, machine: StateMachine): ClientCommand[] {
  if (command.type !== "restore" && command.type !== "acquireLock") return [];
  const { requestId, floor, timeFloor } = command;
  const identity = (n: number) => ({
    requestId: `${requestId} before ${n}`,
    floor,
    ...(timeFloor && { timeFloor }),
  });
  if (command.type === "restore") {
    const length = (command.times ?? 1) - 1;
    return Array.from({ length }, (_, i) => ({ type: "restore", ...identity(i) }));
  }
  // If the applied state is outdated, the token matches no later holder.
  const token = machine.tokenOfRestoredLock(command);
  if (token === null) return [];
  const { key, lock } = command;
  return [{ type: "releaseLock", key, lock, token, keepsOtherKeys: true, ...identity(token) }];
}
