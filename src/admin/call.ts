/** Calls an operation of the store by its id. The table in protocol/operations.ts has the method, the path and the effect. */
import type { Connection } from "../client/connection.ts";
import { toSegment } from "../client/key-path.ts";
import type { StoreRequest } from "../client/request.ts";
import type { BodyOf, JsonBodies } from "../protocol/bodies.ts";
import { type FieldOf, namespaceOperations, storeOperations } from "../protocol/operations.ts";

const operations = { ...storeOperations, ...namespaceOperations };

type Operations = typeof operations;

/** `isWrite` and `isIdempotent` replace the effect that the table has. */
export interface RequestOptions extends Partial<Omit<StoreRequest, "method" | "path">> {
  /** A body that is sent as JSON. */
  readonly json?: object;
}

/** The parameters of a path, such as `{ id: string }` for `/backups/{id}`. */
type PathParameters<Path> = Path extends `${string}{${infer Name}}${infer Rest}`
  ? Readonly<Record<Name, string>> & PathParameters<Rest>
  : unknown;

type Options<Id extends keyof Operations> = RequestOptions & PathParameters<Operations[Id][1]>;

/** The options can be left out if the path has no parameter. */
type OptionsArgument<
  Id extends keyof Operations,
  Given,
> = Operations[Id][1] extends `${string}{${string}` ? [options: Given] : [options?: Given];

/** The bodies that have a field. */
type Having<Body, Field> = Body extends unknown ? (Field extends keyof Body ? Body : never) : never;

/**
 * Calls an operation, and returns the JSON of its response.
 *
 * The option `field` selects another kind of response than the usual one, such as `count` for a list that only counts.
 */
export async function call<
  Id extends keyof Operations & keyof JsonBodies,
  Field extends FieldOf<Id> = FieldOf<Id> & Operations[Id][3],
>(
  connection: Connection,
  id: Id,
  ...[options]: OptionsArgument<Id, Options<Id> & { readonly field?: Field }>
): Promise<NoInfer<Having<BodyOf<Id>, Field>>> {
  const field = options?.field ?? operations[id][3];
  return connection.json<never>(toRequest(id, options), field);
}

/** Calls an operation, and returns its response: for a value, a stream, the headers, or no result. */
export const send = async <Id extends keyof Operations>(
  connection: Connection,
  id: Id,
  ...[options]: OptionsArgument<Id, Options<Id>>
): Promise<Response> => connection.send(toRequest(id, options));

function toRequest(id: keyof Operations, options: RequestOptions = {}): StoreRequest {
  const [method, pattern, effect] = operations[id];
  const path = pattern.replaceAll(/\{(\w+)\}/g, (_, name: string) => {
    const value = (options as Readonly<Record<string, string>>)[name]!;
    return name === "key" ? toSegment(name, value) : encodeURIComponent(value);
  });
  const { json, body = json && JSON.stringify(json), isWrite = effect !== "read" } = options;
  const { isIdempotent = !isWrite || effect === "idempotent" } = options;
  return { ...options, method, path, body, isWrite, isIdempotent };
}
