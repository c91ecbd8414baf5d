import type { Item, User } from "../bulk/data.ts";

/** The measured operations, as a client of one store runs them. A number is the count of the keys, records or bytes that were read. */
export interface Store {
  import(items: readonly Item[]): Promise<unknown>;
  /** @param pages the prefixes of all keys, with 1,000 keys each. */
  export(pages: readonly string[]): Promise<number>;
  list(prefix: string, values: boolean): Promise<number>;
  count(prefix: string): Promise<number>;
  deletePrefix(prefix: string): Promise<unknown>;
  get(key: string): Promise<number>;
  put(key: string, value: Uint8Array<ArrayBuffer>): Promise<unknown>;
  getMany(keys: string[]): Promise<number>;
  putMany(items: readonly Item[]): Promise<unknown>;
  insertUsers(users: readonly User[]): Promise<unknown>;
  /** Reads the first records of a team through an index. */
  listTeam(team: string, limit: number): Promise<number>;
  close?(): void;
}
