import type { Context, Handler } from "hono";
import type * as z from "zod/mini";
import type { Right } from "./permissions/principal.ts";
import type { EdgeEnv } from "./env.ts";
import type { RequestHeader } from "./openapi/headers.ts";
import type { ResponseOf } from "./openapi/typed-response.ts";
import { type DataRequest, readTarget, targetParameters } from "./target.ts";
import { consistencyParameters } from "./request/consistency.ts";
import { checkWriteHeaders } from "./request/headers.ts";
import type { ParameterName } from "./request/parameters.ts";
import { readQuery } from "./request/query.ts";
import { checkNamespace } from "./request/target.ts";

/** One method of one path, as clients see it. */
interface Description<Name extends ParameterName, Id extends string = string> {
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  readonly path: string;
  readonly id: Id;
  readonly summary: string;
  /** The rights that the token needs. A public operation needs none, and no token. */
  readonly needs: readonly DocumentedNeed[];
  /** Another right that is enough instead. */
  readonly orNeeds?: DocumentedNeed;
  /** The parameter without which the operation is public nevertheless. */
  readonly isPublicWithout?: ParameterName;
  /** A command, with `{url}` for the address of the Worker and `{ns}` for that of a namespace. */
  readonly example: string;
  /** All other parameters are rejected. */
  readonly query?: readonly Name[];
  /** A write rejects all other headers that would change its effect. */
  readonly headers?: readonly RequestHeader[];
  /** True for a `POST` that only reads. */
  readonly isRead?: boolean;
  /**
   * The schema of JSON, uninterpreted bytes, or the lines of an export. `example` sends JSON and bytes with `-d '…'`.
   * openapi/body-fields.ts describes the fields.
   */
  readonly body?: z.ZodMiniType | "bytes" | "ndjson";
  /** Responses other than errors, by status. protocol/bodies.ts has the types of JSON bodies. */
  readonly responses: Readonly<Record<number, OperationResponse>>;
  /** True if the length of the response is not known in advance, so that there is no `HEAD`. */
  readonly isStream?: boolean;
}

/**
 * A right for the keys of the request, or for all keys, which a token with prefixes does not have. `root`: only
 * a root token may do it.
 */
type DocumentedNeed = Right | `${Right}:all` | "root";

interface OperationResponse {
  readonly description: string;
  readonly mediaTypes?: readonly MediaType[];
}

type MediaType =
  | "application/gzip"
  | "application/json"
  | "application/x-ndjson"
  | "text/event-stream"
  | "text/html"
  | "text/plain"
  | "*/*";

export const jsonResponse = (description: string): OperationResponse => ({
  description,
  mediaTypes: ["application/json"],
});

/** The routes, and the description of the API, follow from a list of these. */
export interface ApiOperation extends Description<ParameterName> {
  readonly handle: Handler<EdgeEnv>;
}

export type Handle<Input, Id> = (
  c: Context<EdgeEnv>,
  input: Input,
) => NoInfer<ResponseOf<Id> | Promise<ResponseOf<Id>>>;

/** Parameters of nearly all operations. Descriptions list them last, in this order. */
export const commonParameters: readonly ParameterName[] = [...consistencyParameters, "timeout"];

/**
 * Creates an operation that accepts exactly the described parameters and headers.
 *
 * @param read reads the path, and the parameters with the given names. The headers are checked after that.
 */
export function operation<const Name extends ParameterName, Input, Id extends string>({
  read,
  handle,
  ...description
}: Description<Name, Id> & {
  readonly read: (c: Context<EdgeEnv>, names: readonly Name[]) => Input | Promise<Input>;
  readonly handle: Handle<Input, Id>;
}): ApiOperation {
  const { method, query = [], headers, isRead = method === "GET" } = description;
  const rank = (name: ParameterName): number => commonParameters.indexOf(name);
  const handleInput: Handle<Input, Id> = (c, input) => {
    if (!isRead) checkWriteHeaders(c.req.raw.headers, headers);
    return handle(c, input);
  };
  return {
    ...description,
    query: query.toSorted((a, b) => rank(a) - rank(b)),
    handle(c: Context<EdgeEnv>): Response | Promise<Response> {
      const input = read(c, query);
      return input instanceof Promise
        ? input.then((awaited) => handleInput(c, awaited))
        : handleInput(c, input);
    },
  };
}

/** Creates an operation on the data of a namespace. All of these accept the common parameters. */
export const dataOperation = <Id extends string, const Name extends ParameterName = never>({
  query = [],
  ...description
}: Description<Name, Id> & { readonly handle: Handle<DataRequest<Name>, Id> }): ApiOperation =>
  operation({
    ...description,
    query: [...targetParameters, ...query],
    read: (c, names): DataRequest<Name> => readTarget(c, names),
  });

/** Creates an operation on a namespace as a whole. */
export const namespaceOperation = <Id extends string, const Name extends ParameterName = never>(
  description: Description<Name, Id> & { readonly handle: Handle<NamespaceRequest<Name>, Id> },
): ApiOperation =>
  operation({
    ...description,
    read: (c, names): NamespaceRequest<Name> => ({
      namespace: checkNamespace(c.req.param("ns") ?? ""),
      query: readQuery(c.req.url, names),
    }),
  });

interface NamespaceRequest<Name extends ParameterName> {
  readonly namespace: string;
  readonly query: Partial<Record<Name, string>>;
}
