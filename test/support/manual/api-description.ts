import { Ajv2020 } from "ajv/dist/2020.js";
import { expect } from "vitest";

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: object };
}

interface Operation {
  readonly operationId: string;
  readonly responses: Readonly<
    Record<string, { readonly content?: Readonly<Record<string, { readonly schema: object }>> }>
  >;
}

/** Compares responses with /openapi.json. */
export class ApiDescription {
  readonly #paths: readonly (readonly [pattern: RegExp, Readonly<Record<string, Operation>>])[];
  readonly #ajv = new Ajv2020({ strict: false, validateFormats: false, inlineRefs: false });

  constructor(document: Document) {
    const { paths, components } = JSON.parse(JSON.stringify(document), closeSchema) as Document;
    this.#ajv.addSchema({ components: { schemas: components.schemas } }, "api");
    this.#paths = Object.entries(paths).map(([path, operations]) => {
      // Only keys can contain slashes.
      const pattern = path.replace("{key}", ".+").replaceAll(/\{\w+\}/g, "[^/]+");
      return [new RegExp(`^${pattern}$`), operations];
    });
  }

  static async of(url: string): Promise<ApiDescription> {
    const response = await fetch(`${url}/openapi.json`);
    return new ApiDescription(await response.json());
  }

  /**
   * Checks that the status, the content type and all fields of a response are described. Returns the id of the operation.
   *
   * @param text the body; empty if it was not read.
   */
  check(
    method: string,
    path: string,
    { status, headers }: Pick<Response, "status" | "headers">,
    text: string,
  ): string | null {
    const { pathname } = new URL(path, "http://kv");
    const operations = this.#paths.find(([pattern]) => pattern.test(pathname))?.[1];
    const operation = operations?.[method === "HEAD" ? "get" : method.toLowerCase()];
    if (operation === undefined) return null;
    const { content = {} } = (operation.responses[status] ?? operation.responses["default"])!;
    const types = Object.keys(content);
    const type = headers.get("Content-Type")?.replace(/;.*/, "") ?? null;
    const isDescribed =
      types.includes("*/*") || (type === null ? types.length === 0 : types.includes(type));
    expect(isDescribed, `${method} ${path}: ${status} ${type}, of ${types.join(", ")}`).toBe(true);
    const schema = type !== null && /[/+]json$/.test(type) ? content[type]?.schema : undefined;
    if (schema !== undefined && text !== "") {
      const validate = this.#ajv.compile(schema);
      validate(JSON.parse(text));
      expect(validate.errors, `${method} ${path}: ${status} ${text.slice(0, 2000)}`).toBeNull();
    }
    return operation.operationId;
  }
}

/** The document allows the fields of later releases. The present release must describe all of its own. */
function closeSchema(key: string, value: unknown): unknown {
  if (key === "$ref") return `api${value as string}`;
  const hasFields = typeof value === "object" && value !== null && "properties" in value;
  return hasFields ? { additionalProperties: false, ...value } : value;
}

/**
 * An OpenAPI document without its descriptions, as a list: the paths in order, and last all else.
 * The response headers, which all responses share, are listed only once.
 */
export function apiShape(document: object): readonly object[] {
  const { paths, ...others } = JSON.parse(JSON.stringify(document, omitDescription)) as {
    readonly paths: Readonly<Record<string, object>>;
    readonly components: { readonly headers: Readonly<Record<string, object>> };
  };
  const headers = Object.keys(others.components.headers).map((name) => [
    name,
    { $ref: `#/components/headers/${name}` },
  ]);
  const sharedHeaders = JSON.stringify(Object.fromEntries(headers));
  const useShared = (key: string, value: unknown): unknown =>
    key === "headers" && JSON.stringify(value) === sharedHeaders ? "all" : value;
  const shapes = Object.entries(paths).map(([path, operations]) => ({ [path]: operations }));
  return JSON.parse(JSON.stringify([...shapes, others], useShared)) as readonly object[];
}

const omitDescription = (key: string, value: unknown): unknown =>
  (key === "description" || key === "summary") && typeof value === "string" ? undefined : value;

interface DescribedOperation extends Operation {
  readonly parameters?: readonly {
    readonly in: string;
    readonly name: string;
    readonly required?: boolean;
  }[];
  readonly requestBody?: {
    readonly required?: boolean;
    readonly content: Readonly<Record<string, object>>;
  };
}

interface DescribedApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, DescribedOperation>>>>;
  readonly components: {
    readonly headers?: object;
    readonly schemas: {
      readonly ProblemCode: Enumeration;
    };
  };
}

interface Enumeration {
  readonly enum: readonly string[];
}

/** The parts of an API on which programs rely, and what it requires of them. */
export interface ApiFeatures {
  /** Each in a line. Programs work only with an API that has all of them. */
  readonly offers: readonly string[];
  /** Programs work only with an API that requires no more. */
  readonly requires: readonly string[];
}

export function featuresOf(document: object): ApiFeatures {
  const { paths, components } = document as DescribedApi;
  const offers: string[] = [];
  const requires: string[] = [];
  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, operation] of Object.entries(operations)) {
      const name = `${method.toUpperCase()} ${path}`;
      const { parameters = [], requestBody, responses } = operation;
      const named = parameters.filter((each) => each.in !== "path");
      const fields = requestBody === undefined ? [] : fieldsIn(requestBody.content);
      offers.push(
        name,
        ...named.map((each) => `${name} ${each.in} ${each.name}`),
        ...Object.keys(requestBody?.content ?? {}).map((type) => `${name} accepts ${type}`),
        ...fields.map((field) => `${name} field ${field}`),
        ...Object.entries(responses).flatMap(([status, { content = {} }]) =>
          [status, ...Object.keys(content).map((type) => `${status} ${type}`)].map(
            (response) => `${name} returns ${response}`,
          ),
        ),
      );
      requires.push(
        ...named
          .filter(({ required }) => required)
          .map((each) => `${name} ${each.in} ${each.name}`),
        ...(requestBody?.required === true ? [`${name} body`] : []),
      );
    }
  }
  offers.push(
    ...Object.keys(components.headers ?? {}).map((header) => `response header ${header}`),
    ...components.schemas.ProblemCode.enum.map((code) => `error ${code}`),
  );
  return { offers, requires };
}

/** The names of the fields in the schemas and examples of a body. */
function fieldsIn(content: unknown): readonly string[] {
  const names = new Set<string>();
  const visit = (node: unknown, isExample: boolean): void => {
    if (typeof node !== "object" || node === null) return;
    for (const [name, child] of Object.entries(node)) {
      const isNamed = isExample && !Array.isArray(node);
      if (isNamed) names.add(name);
      if (name === "properties" && !isExample) {
        for (const [field, schema] of Object.entries(child as object)) {
          names.add(field);
          visit(schema, false);
        }
      } else visit(child, isExample || name === "example");
    }
  };
  visit(content, false);
  return [...names];
}
