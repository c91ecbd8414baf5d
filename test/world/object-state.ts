import type { AutoResponse } from "./globals.ts";
import type { Instance, ObjectEnvironment } from "./object.ts";
import type { SimulatedSocket } from "./socket.ts";

const changesRows = /^\s*(INSERT|REPLACE|UPDATE|DELETE)/;

/** Returns the `ctx` of an instance. It has no effect after the instance has ended. */
export function objectState(
  instance: Instance,
  beforeCall: ObjectEnvironment["beforeStorageCall"],
): DurableObjectState {
  const { object } = instance;
  const { disk, sockets } = object;
  const begin = (statement: string, values: readonly unknown[] = []): void => {
    if (instance.isOver) throw new Error("this instance is over");
    beforeCall({ object, statement, values, isWrite: !/^\s*SELECT/.test(statement) });
  };
  const exec = (query: string, ...values: SqlStorageValue[]): unknown => {
    begin(query, values);
    const cursor = disk.exec(query, ...values);
    // A statement with RETURNING has changed the rows that it returns.
    if (changesRows.test(query)) object.counts.rows += cursor.rowsWritten + cursor.rowsRead;
    else object.counts.rowsRead += cursor.rowsRead;
    return cursor;
  };
  const setAlarm = async (atMs: number | null): Promise<void> => {
    if (instance.isOver) return;
    begin(atMs === null ? "deleteAlarm" : "setAlarm", [atMs]);
    object.setAlarm(atMs && atMs - object.clockLeadMs);
  };
  const state = {
    id: { name: object.name, toString: () => object.id },
    storage: {
      sql: {
        exec,
        get databaseSize(): number {
          return disk.databaseSize;
        },
      },
      deleteAll: async () => {
        begin("deleteAll");
        const tables = disk.exec<{ name: string }>(
          "SELECT name FROM sqlite_master WHERE type = 'table'",
        );
        for (const { name } of tables.toArray()) disk.exec(`DROP TABLE ${name}`);
      },
      sync: () => instance.gate(),
      getAlarm: () => Promise.resolve(object.alarmMs && object.alarmMs + object.clockLeadMs),
      setAlarm,
      deleteAlarm: () => setAlarm(null),
    },
    getWebSockets: () => (instance.isOver ? [] : sockets.open),
    acceptWebSocket: (socket: SimulatedSocket) => {
      if (!instance.isOver) sockets.accept(socket);
    },
    setWebSocketAutoResponse: (pair: AutoResponse) => void (sockets.autoResponse = pair),
    blockConcurrencyWhile: (work: () => Promise<unknown>) => work(),
    abort: (reason?: string) => {
      if (instance.isOver) return;
      object.counts.aborts++;
      // The object does not know an instance whose constructor is still running.
      instance.end();
      object.restart(reason);
    },
  };
  return state as unknown as DurableObjectState;
}
