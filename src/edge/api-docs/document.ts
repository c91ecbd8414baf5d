import * as z from "zod/mini";
import {
  createDocument,
  type ZodOpenApiOperationObject,
  type ZodOpenApiPathsObject,
  type ZodOpenApiSchemaObject,
} from "zod-openapi";
import { bodyExampleOf } from "./body-example.ts";
import { responseHeaders, requestHeaders } from "../openapi/headers.ts";
import { headerRefs } from "../openapi/shared-headers.ts";
import type { ApiOperation } from "../operation.ts";
import {
  describeParameter,
  type ParameterForm,
  type ParameterName,
  parameters,
} from "../request/parameters.ts";

/** The JSON Schemas of the types in bodies.ts, and of `Problem`. */
export interface ResponseSchemas {
  /** By the id of the operation, and the status. */
  readonly bodies: Readonly<Record<string, Readonly<Record<string, ZodOpenApiSchemaObject>>>>;
  /** The schemas to which others refer, by name. */
  readonly named: Readonly<Record<string, ZodOpenApiSchemaObject>>;
}

/**
 * Describes the API as OpenAPI 3.1. `npm run build:bundles` stores the result in document.generated.ts. The Worker serves
 * that file and does not import this one, because the libraries would slow every cold start.
 */
export function createOpenApiDocument(
  operations: readonly ApiOperation[],
  { bodies, named }: ResponseSchemas,
): object {
  const paths: ZodOpenApiPathsObject = {};
  for (const operation of operations) {
    const path = (paths[operation.path] ??= {});
    path[operation.method.toLowerCase() as "get"] = describeOperation(
      operation,
      bodies[operation.id],
    );
  }
  return createDocument({
    openapi: "3.1.1",
    info: {
      title: "quorumkv",
      version: "1",
      description:
        "A strongly consistent, multi-region key-value store. The value is the body, byte for byte; its revision is the ETag; " +
        "each error states whether a write was applied. Later releases may add fields and error codes. The manual is docs/reference/http-api.md.",
      license: { name: "MIT", identifier: "MIT" },
    },
    paths,
    components: { schemas: named, headers, securitySchemes },
  });
}

/**
 * The roles of an operation are its `DocumentedNeed`s. Clients send the token also to a store without access
 * control, which ignores it.
 */
const securitySchemes = {
  token: {
    type: "http",
    scheme: "bearer",
    description:
      "A root token, or one from POST /v1/tokens. Each operation lists the permissions that it needs: `read` for the keys of the request, " +
      "`read:all` for all keys, `root` for a root token. Outside browsers, the token can also be the password of Basic authentication. A store without access control needs none.",
  },
} as const;

const headers = Object.fromEntries(
  Object.entries(responseHeaders).map(([name, description]) => [
    name,
    { description, schema: { type: "string" as const } },
  ]),
);

function describeOperation(
  operation: ApiOperation,
  bodies: ResponseSchemas["bodies"][string] = {},
): ZodOpenApiOperationObject {
  const { id, summary, path, query = [], responses } = operation;
  const names = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name!);
  const success = Object.entries(responses).map(([status, { description, mediaTypes = [] }]) => [
    status,
    {
      description,
      headers: headerRefs,
      ...(mediaTypes.length === 0 ? {} : { content: describeContent(mediaTypes, bodies[status]) }),
    },
  ]);
  return {
    operationId: id,
    summary,
    security: describeSecurity(operation),
    requestParams: {
      path: z.object(Object.fromEntries(names.map((name) => [name, describePathPart(name)]))),
      query: z.object(
        Object.fromEntries(query.map((name: ParameterName) => [name, optionalParameter(name, id)])),
      ),
      header: z.object(
        Object.fromEntries(
          (operation.headers ?? []).map((name) => [
            name,
            optional(z.string(), requestHeaders[name]),
          ]),
        ),
      ),
    },
    ...describeRequestBody(operation),
    responses: {
      ...(Object.fromEntries(success) as object),
      default: {
        description: "an error; outcome states whether the request was applied",
        content: {
          "application/problem+json": { schema: { $ref: "#/components/schemas/Problem" } },
        },
      },
    },
  };
}

/** An empty requirement makes the others optional. */
const describeSecurity = ({ needs, orNeeds, isPublicWithout }: ApiOperation) =>
  needs.length === 0
    ? []
    : [
        ...(isPublicWithout === undefined ? [] : [{}]),
        { token: [...needs] },
        ...(orNeeds === undefined ? [] : [{ token: [orNeeds] }]),
      ];

/** The path of a key is the only one with a part that can contain any character. */
const describePathPart = (name: string) =>
  name === "key"
    ? z.string().check(z.describe("the complete key, percent-encoded, with %2F for each slash"))
    : z.string();

const binary = { type: "string", format: "binary" } as const;

const describeContent = (types: readonly string[], json: ZodOpenApiSchemaObject | undefined) =>
  Object.fromEntries(
    types.map((type) => [type, { schema: type === "application/json" ? json : describeRaw(type) }]),
  );

/** OpenAPI 3.1 cannot describe the lines or events of a stream. */
const describeRaw = (type: string): ZodOpenApiSchemaObject =>
  /^text\/|ndjson$/.test(type) ? { type: "string" } : binary;

function describeRequestBody(
  operation: ApiOperation,
): Pick<ZodOpenApiOperationObject, "requestBody"> {
  const { body } = operation;
  if (body === undefined) return {};
  if (typeof body === "string") {
    // Generators choose the first media type, and send most others as JSON.
    const types = ["application/octet-stream", body === "bytes" ? "*/*" : "application/x-ndjson"];
    const content = Object.fromEntries(types.map((type) => [type, { schema: binary }]));
    return { requestBody: { content } };
  }
  const content = { schema: body, example: JSON.parse(bodyExampleOf(operation)) as unknown };
  const required = !z.safeParse(body, undefined).success;
  return { requestBody: { required, content: { "application/json": content } } };
}

const optionalParameter = (name: ParameterName, operationId: string) =>
  optional(toSchema(parameters[name].form), describeParameter(name, operationId));

function toSchema(form: ParameterForm): z.ZodMiniType {
  if (form === "text") return z.string();
  return form instanceof RegExp ? z.string().check(z.regex(form)) : z.enum(form);
}

const optional = (schema: z.ZodMiniType, description: string) =>
  z.optional(schema).check(z.describe(description));
