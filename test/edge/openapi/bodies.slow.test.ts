/** The request bodies that /docs shows. */
import { expect, test } from "vitest";
import { operations } from "../../../src/edge/api-docs/operations.ts";
import { bearer, rootToken, withAccessControl } from "../../world/access-control.ts";
import { EdgeUnderTest } from "../edge-under-test.ts";

const edge = EdgeUnderTest.withLeader();
const docs = await (await edge.fetch("/docs")).text();
const openApi = await (await edge.fetch("/openapi.json")).text();

const withBody = operations
  .filter(({ body }) => body !== undefined)
  .map((each) => [each.id, each] as const);

const textOf = (html: string): string =>
  html
    .replaceAll(/<[^>]*>/g, "")
    .replaceAll("&quot;", '"')
    .replaceAll("&#39;", "'")
    .replaceAll("&amp;", "&");

const oneLine = (html: string): string => textOf(html).replaceAll(/\s+/g, " ").trim();

/** Returns the HTML of the part "Body" of an operation. */
function bodyIn(id: string): string {
  const operation = docs.split("<details").find((each) => each.includes(` id="${id}"`))!;
  return /<h4>Body<\/h4>(.*?)<h4>/s.exec(operation)![1]!;
}

/** Returns the name, the type and the meaning of each field. */
const fieldsIn = (id: string): string[][] =>
  Array.from(
    bodyIn(id).matchAll(/<dt>(.*?)<\/dt>\s*<dd><code[^>]*>(.*?)<\/code>(.*?)<\/dd>/gs),
    ([, ...parts]) => parts.map(oneLine),
  );

/** Returns the names of the properties in all schemas of a body in /openapi.json. */
function propertiesOf(method: string, path: string): string[] {
  const { paths } = JSON.parse(openApi) as {
    paths: Record<string, Record<string, { requestBody: object }>>;
  };
  const names: string[] = [];
  JSON.stringify(paths[path]![method.toLowerCase()]!.requestBody, (key, value: object) => {
    if (key === "properties") names.push(...Object.keys(value));
    return value;
  });
  return names;
}

test.each(withBody.filter(([, { body }]) => typeof body === "object"))(
  "%s shows each field of its schema, with its meaning",
  (id, { method, path }) => {
    const fields = fieldsIn(id);
    const shown = new Set(fields.flatMap(([name, type]) => `${name} ${type}`.match(/\w+/g)!));
    const properties = propertiesOf(method, path);
    expect(properties).not.toEqual([]);
    expect(properties.filter((name) => !shown.has(name))).toEqual([]);
    const unexplained = fields.filter(([name, , meaning]) => name !== "op required" && !meaning);
    expect(unexplained, "describe them in src/edge/openapi/body-fields.ts").toEqual([]);
  },
);

test.each([
  ["transact", "then required", "array (0 to 128) of object"],
  ["transact", "revision", "integer | {lt, lte, gt, gte}"],
  ["transact", "op required", '"delete_prefix"'],
  ["transact", "metadata", "any JSON"],
  ["createNamespace", "replicas", "1 | 3 | 5 | 7"],
  ["createToken", "ttl", "string | number"],
  ["handOver", "region required", "string"],
])("%s has the field %s of the type %s", (id, name, type) => {
  expect(fieldsIn(id)).toContainEqual([name, type, expect.any(String)]);
});

test("Only the body of a new namespace is optional", () => {
  const optional = withBody.filter(([id]) => bodyIn(id).includes("optional JSON"));
  expect(optional.map(([id]) => id)).toEqual(["createNamespace"]);
});

test("The operations of a transaction are listed once", () => {
  expect(fieldsIn("transact").filter(([, type]) => type === '"put"')).toHaveLength(1);
  expect(oneLine(bodyIn("transact"))).toContain("The objects have the same fields as in then.");
});

test.each(withBody)("The store accepts the example body of %s", (id, { method, example }) =>
  withAccessControl(async (world) => {
    const body = textOf(/<pre>(.*?)<\/pre>/s.exec(bodyIn(id))![1]!);
    const [, base, below] = /\{(ns|url)\}([^ "]*)/.exec(example)!;
    const path = base === "ns" ? `/v1/ns/shop${below}` : below!;
    if (id === "rebuild") for (const lost of ["1", "3"]) world.strike(lost, "dead");
    await world.pause(10_000);
    const { status, text } = await world.ask("enam", method, path, { body, ...bearer(rootToken) });
    expect([200, 201, 202], text).toContain(status);
  }),
);
