/** Generates the module with the OpenAPI document. The schemas of responses come from their TypeScript types. */
import { join } from "node:path";
import { createGenerator, type Definition } from "ts-json-schema-generator";
import { createOpenApiDocument, type ResponseSchemas } from "../edge/api-docs/document.ts";
import { operations } from "../edge/api-docs/operations.ts";
import { packDocument } from "../edge/openapi/shared-headers.ts";

const edge = join(import.meta.dirname, "../edge");

export const generateDocument = (): object =>
  JSON.parse(
    JSON.stringify(createOpenApiDocument(operations, readSchemas())),
    addNumberFormat,
  ) as object;

/** Returns the text of the module. The document is a string, which a cold start parses much faster than an object. */
export const formatOpenApiModule = (document: object): string => `\
// Written by \`npm run build:bundles\` from the operations in src/edge/api, and the types in bodies.ts.

// oxfmt-ignore
export const documentJson: string = ${JSON.stringify(packDocument(JSON.stringify(document)))};
`;

/** The generator has its own TypeScript 6, because TypeScript 7 has no stable compiler API. */
function readSchemas(): ResponseSchemas {
  const { definitions } = createGenerator({
    path: join(edge, "../protocol/{problem,bodies}.ts"),
    // Strict, and without the types of a host, which take seconds to parse. `npm run types` checks the files.
    tsconfig: join(edge, "../kv/tsconfig.json"),
    skipTypeCheck: true,
    // A generated client must accept the fields that later releases add.
    additionalProperties: true,
  }).createSchema(["JsonBodies", "ProblemBody"]);
  const text = JSON.stringify(definitions).replaceAll("#/definitions/", "#/components/schemas/");
  const { JsonBodies, ProblemBody, ...named } = JSON.parse(text) as Record<string, Definition>;
  const bodies = Object.entries(JsonBodies!.properties!).map(([id, byStatus]) => [
    id,
    (byStatus as Definition).properties,
  ]);
  return {
    bodies: Object.fromEntries(bodies),
    named: { Problem: ProblemBody, ...named },
  } as ResponseSchemas;
}

/** Without a format, some generators choose 32 bits, which hold neither a revision nor a time. */
function addNumberFormat(_key: string, value: Definition | null): unknown {
  const types = new Set([value?.type].flat());
  if (types.has("integer")) return { ...value, format: "int64" };
  return types.has("number") ? { ...value, format: "double" } : value;
}
