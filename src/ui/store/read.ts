import type { Connection } from "../../client/connection.ts";
import { QuorumKVError } from "../../client/error.ts";
import type { Query, StoreRequest } from "../../client/request.ts";

/** Sends a request, and returns the JSON of its response. */
export const sendForJson = async <T>(connection: Connection, request: StoreRequest): Promise<T> =>
  (await (await connection.send(request)).json()) as T;

export const readJson = <T>(
  connection: Connection,
  path: string,
  signal?: AbortSignal,
  query: Query = {},
): Promise<T> => sendForJson(connection, { method: "GET", path, query, isWrite: false, signal });

/** True for an error of the store with one of these codes. */
export const hasCode = (error: unknown, ...codes: readonly string[]): boolean =>
  error instanceof QuorumKVError && codes.includes(error.code);
