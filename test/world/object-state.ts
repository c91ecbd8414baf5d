import type { AutoResponse } from "./globals.ts";
import type { Instance } from "./object.ts";
import type { SimulatedSocket } from "./socket.ts";

const changesRows = /^\s*(INSERT|REPLACE|UPDATE|DELETE)/;

/** Returns the `ctx` of an instance. It has no effect after the instance has ended. */
export function objectState(instance: Instance): DurableObjectState {
  const { object } = instance;
  const { disk, sockets } = object;
  const exec = (query: string, ...values: SqlStorageValue[]): unknown => {
    if (instance.isOver) throw new Error("this instance is over");
    const cursor = disk.exec(query, ...values);
    // A statement with RETURNING has changed the rows that it returns.
    if (changesRows.test(query)) object.counts.rows += cursor.rowsWritten + cursor.rowsRead;
    else object.counts.rowsRead += cursor.rowsRead;
    return cursor;
  };
  const setAlarm = (atMs: number | null): Promise<void> => {
    if (!instance.isOver) object.setAlarm(atMs && atMs - object.clockLeadMs);
    return Promise.resolve();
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
      deleteAll: () => {
        const tables = disk.exec<{ name: string }>(
          "SELECT name FROM sqlite_master WHERE type = 'table'",
        );
        for (const { name } of tables.toArray()) exec(`DROP TABLE ${name}`);
        return Promise.resolve();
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
      if (!instance.isOver) object.restart(reason);
    },
  };
  return state as unknown as DurableObjectState;
}
