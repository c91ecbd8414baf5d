import { documentJson } from "./document.generated.ts";
import { unpackDocument } from "./shared-headers.ts";

/** The keywords of JSON Schema that /docs shows. */
export interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly const?: string | number;
  readonly enum?: readonly (string | number)[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly items?: JsonSchema;
  readonly minItems?: number;
  readonly maxItems?: number;
}

export interface RequestBody {
  readonly required?: boolean;
  /** By media type. */
  readonly content: Readonly<Record<string, { readonly schema: JsonSchema }>>;
}

interface DescribedOperation {
  readonly operationId: string;
  readonly requestBody?: RequestBody;
}

interface OpenApiDocument {
  readonly openapi: string;
  readonly info: object;
  readonly paths: Readonly<Record<string, Readonly<Record<string, DescribedOperation>>>>;
}

/** Returns the request bodies of the document, by the id of their operation. */
export function readRequestBodies(): ReadonlyMap<string, RequestBody | undefined> {
  const { paths } = JSON.parse(documentJson) as OpenApiDocument;
  const operations = Object.values(paths).flatMap((methods) => Object.values(methods));
  return new Map(operations.map(({ operationId, requestBody }) => [operationId, requestBody]));
}

/** The formatted documents, by base path. */
const texts = new Map<string, string>();

/**
 * Returns the body of `/openapi.json`.
 *
 * @param basePath the path of the API below the address of the Worker.
 */
export function documentTextAt(basePath: string): string {
  const known = texts.get(basePath);
  if (known !== undefined) return known;
  const { openapi, info, ...rest } = JSON.parse(unpackDocument(documentJson)) as OpenApiDocument;
  const servers = basePath === "" ? {} : { servers: [{ url: basePath }] };
  const text = `${JSON.stringify({ openapi, info, ...servers, ...rest }, null, 2)}\n`;
  texts.set(basePath, text);
  return text;
}
