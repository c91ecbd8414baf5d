import { DatabaseSync, type SQLInputValue, type StatementSync } from "node:sqlite";

interface Statement {
  readonly statement: StatementSync;
  readonly isQuery: boolean;
}

/** The SQLite database of a Durable Object, in memory or in a file. It outlives the instances that use it. */
export class MemoryDatabase {
  readonly #database: DatabaseSync;
  readonly #statements = new Map<string, Statement>();

  /** @param file an open database or its path; left out, it is in memory. */
  constructor(file: string | DatabaseSync = ":memory:") {
    this.#database = typeof file === "string" ? new DatabaseSync(file) : file;
  }

  /** Runs a statement, and returns what the storage code uses of a Durable Object's cursor. */
  readonly exec = <T extends Record<string, SqlStorageValue>>(
    query: string,
    ...bindings: unknown[]
  ): SqlStorageCursor<T> => {
    const { statement, isQuery } = this.#statements.get(query) ?? this.#prepare(query);
    const values = bindings.map(toNodeValue);
    const rowsWritten = isQuery ? 0 : Number(statement.run(...values).changes);
    const rows = isQuery ? statement.all(...values).map((row) => fromNodeRow<T>(row)) : [];
    const cursor = {
      rowsRead: rows.length,
      rowsWritten,
      toArray: () => rows,
      one: () => {
        if (rows.length !== 1) throw new Error(`${rows.length} rows instead of one: ${query}`);
        return rows[0];
      },
    };
    return cursor as unknown as SqlStorageCursor<T>;
  };

  #prepare(query: string): Statement {
    const statement = this.#database.prepare(query);
    const prepared = { statement, isQuery: statement.columns().length > 0 };
    // `run` returns the id of the last inserted row, and throws if that is a number beyond 2^53.
    statement.setReadBigInts(!prepared.isQuery);
    this.#statements.set(query, prepared);
    return prepared;
  }

  get databaseSize(): number {
    const pragma = (name: string): number =>
      Number(Object.values(this.#database.prepare(`PRAGMA ${name}`).get()!)[0]);
    return (pragma("page_count") - pragma("freelist_count")) * pragma("page_size");
  }

  copy(): MemoryDatabase {
    const copy = new MemoryDatabase();
    copy.#database.deserialize(this.#database.serialize());
    return copy;
  }

  begin(): void {
    this.#database.exec("BEGIN");
  }

  commit(): void {
    this.#database.exec("COMMIT");
  }

  rollback(): void {
    this.#database.exec("ROLLBACK");
  }
}

const toNodeValue = (value: unknown): SQLInputValue =>
  value instanceof ArrayBuffer ? new Uint8Array(value) : (value as SQLInputValue);

/** Durable Objects return blobs as ArrayBuffers. */
function fromNodeRow<T>(row: Record<string, unknown>): T {
  for (const name in row) {
    const value = row[name];
    // Node gives each blob a buffer of its own.
    if (value instanceof Uint8Array) row[name] = value.buffer;
  }
  return row as T;
}
