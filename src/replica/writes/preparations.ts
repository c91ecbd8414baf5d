import type { ClientCommand } from "../../kv/command.ts";

/**
 * Returns the commands that the leader queues before a client's command. A client could send them too, so replicas of
 * all releases apply them alike. They expire with the client's command, and its retry does not execute them again.
 */
export function preparationsFor(command: ClientCommand): ClientCommand[] {
  if (command.type !== "restore") return [];
  const { requestId, floor, timeFloor, times = 1 } = command;
  return Array.from({ length: times - 1 }, (_, i) => ({
    type: "restore",
    requestId: `${requestId} before ${i}`,
    floor,
    ...(timeFloor && { timeFloor }),
  }));
}
