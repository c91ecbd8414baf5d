/** Safe changes of values by programs for Workers KV, which read a value and write it later. */
import {
  type DeleteResult,
  type Entry,
  type PutOptions,
  type PutResult,
  QuorumKVError,
  type ReadOptions,
  type ValueBody,
  type ValueType,
  type WriteOptions,
} from "../../client/index.ts";
import { copyWrite } from "../common/copy-write.ts";
import { Turns } from "../common/turns.ts";

export type Keys = string | readonly string[];

export type GetOptions = ValueType | ReadOptions<ValueType | undefined>;

export type Found = Entry<unknown> | null;

/** The calls of `QuorumKV` about keys that a `KVNamespace` makes. */
export interface Store {
  entry(keys: Keys, options?: GetOptions): Promise<Found | ReadonlyMap<string, Found>>;
  put(key: string, value: ValueBody, options: PutOptions): Promise<PutResult>;
  delete(key: string, options?: WriteOptions): Promise<DeleteResult>;
}

/** Refuses to write a key that was read here and that others have changed since. */
export class GuardedStore implements Store {
  readonly #store: Store;
  /** The revision that each key had when it was first read, or that was written here since; 0 without a value. */
  readonly #revisions = new Map<string, number>();
  /** The keys whose last write was refused. The next read begins anew, so that a program can try again. */
  readonly #refused = new Set<string>();
  /** Calls about one key at the same time would conflict with each other. */
  readonly #turns = new Turns();

  constructor(store: Store) {
    this.#store = store;
  }

  entry(keys: Keys, options?: GetOptions): Promise<Found | ReadonlyMap<string, Found>> {
    const names = typeof keys === "string" ? [keys] : keys;
    return this.#turns.run(names, async () => {
      const found = await this.#store.entry(keys, options);
      for (const name of names) {
        const entry = found instanceof Map ? (found.get(name) as Found) : (found as Found);
        if (this.#refused.delete(name) || !this.#revisions.has(name)) {
          this.#revisions.set(name, entry?.revision ?? 0);
        }
      }
      return found;
    });
  }

  put(key: string, value: ValueBody, given: PutOptions): Promise<PutResult> {
    const { body, options } = copyWrite(value, given);
    return this.#write("PUT", key, async (condition) => {
      const result = await this.#store.put(key, body, { ...condition, ...options });
      return { result, revision: result.revision };
    });
  }

  delete(key: string): Promise<DeleteResult> {
    return this.#write("DELETE", key, async (condition) => {
      return { result: await this.#store.delete(key, condition), revision: 0 };
    });
  }

  #write<Result>(
    operation: "PUT" | "DELETE",
    key: string,
    send: (condition: WriteOptions) => Promise<{ result: Result; revision: number }>,
  ): Promise<Result> {
    return this.#turns.run([key], async () => {
      const ifRevision = this.#revisions.get(key);
      try {
        const { result, revision } = await send(ifRevision === undefined ? {} : { ifRevision });
        if (ifRevision !== undefined) this.#revisions.set(key, revision);
        return result;
      } catch (error) {
        if (!(error instanceof QuorumKVError) || error.code !== "precondition_failed") throw error;
        this.#refused.add(key);
        // The error of Workers KV for two writes of a key in the same second.
        throw new Error(`KV ${operation} failed: 429 Too Many Requests`, { cause: error });
      }
    });
  }
}
