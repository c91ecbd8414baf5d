import { describe, expect, test } from "vitest";
import apiReference from "../../../docs/reference/api-reference.md?raw";
import limits from "../../../docs/reference/limits.md?raw";
import { updateParts } from "../../../docs/generate.ts";
import { documentTextAt } from "../../../src/edge/openapi/document-text.ts";
import { operations } from "../../../src/edge/api-docs/operations.ts";
import { Problem, type ProblemCode, problemKinds } from "../../../src/base/problem.ts";
import { parameters } from "../../../src/edge/request/parameters.ts";
import { apiShape } from "../../support/manual/api-description.ts";
import { EdgeUnderTest, gist, type ProblemBody, problemIn } from "../edge-under-test.ts";

const edge = EdgeUnderTest.withLeader();

test("/docs has each path", async () => {
  const page = await (await edge.fetch("/docs")).text();
  expect(operations.filter(({ path }) => !page.includes(` ${path}</h3>`))).toEqual([]);
});

test("Operation ids are unique", () => {
  const ids = operations.map(({ id }) => id);
  expect(new Set(ids).size).toBe(ids.length);
});

test("Every parameter belongs to an operation", () => {
  const used = new Set(operations.flatMap(({ query = [] }) => query));
  expect(Object.keys(parameters).filter((name) => !used.has(name as never))).toEqual([]);
});

test("/openapi.json returns the description, and all its references resolve", async () => {
  const response = await edge.fetch("/openapi.json");
  expect(response.headers.get("Content-Type")).toBe("application/json");
  const text = await response.text();
  const document = JSON.parse(text) as Record<string, unknown>;
  expect(document["openapi"]).toMatch(/^3\.1/);
  expect(Object.keys(document["paths"] as object)).toEqual([
    ...new Set(operations.map(({ path }) => path)),
  ]);
  for (const [, reference] of text.matchAll(/"\$ref": "#\/([^"]+)"/g)) {
    const target = reference!
      .split("/")
      .reduce<unknown>((at, name) => (at as Record<string, unknown>)[name], document);
    expect(target, reference).toBeDefined();
  }
});

test("Each number of a request or response has 64 bits, so that it holds a revision or a time", () => {
  const found = new Set<string>();
  JSON.parse(documentTextAt(""), (_, value: { type?: unknown; format?: string } | null) => {
    for (const type of [value?.type].flat())
      if (type === "integer" || type === "number") found.add(`${type} ${value?.format}`);
    return value;
  });
  expect([...found].toSorted()).toEqual(["integer int64", "number double"]);
});

test.each(operations.filter(({ body }) => typeof body === "string"))(
  "The body of $id is binary, so that a generated client does not turn it into JSON",
  ({ path, method }) => {
    const { content } = JSON.parse(documentTextAt("")).paths[path][method.toLowerCase()]
      .requestBody;
    expect(Object.keys(content)[0]).toBe("application/octet-stream");
    for (const each of Object.values(content))
      expect(each).toEqual({ schema: { type: "string", format: "binary" } });
  },
);

test("/openapi.json differs from the recorded one only in its descriptions", async () => {
  const lines = apiShape(JSON.parse(documentTextAt("")) as object).map(
    (line) => `${JSON.stringify(line)}\n`,
  );
  // After an intended change of the API, `npx vitest run -u` with this file records it anew.
  await expect(lines.join("")).toMatchFileSnapshot("../../fixtures/openapi.jsonl");
});

test("docs/reference/api-reference.md has the parts that `npm run docs` writes", () => {
  expect(updateParts(apiReference)).toBe(apiReference);
});

test("docs/reference/limits.md has the list that `npm run docs` writes", () => {
  expect(limits).toContain("<!-- generated: limits -->");
  expect(updateParts(limits)).toBe(limits);
});

test("The type of each problem leads to its description", async () => {
  for (const code of Object.keys(problemKinds) as ProblemCode[]) {
    const { type, title } = new Problem(code, "").describe("/") as ProblemBody;
    const response = await edge.fetch(type);
    expect(response.status).toBe(200);
    expect(response.headers.get("Content-Type")).toMatch(/^text\/html/);
    const page = await response.text();
    expect(page).toContain(title);
    expect(page).toContain(`<code>${code}</code>`);
    expect(page).not.toMatch(/\]\(|`/);
  }
  expect(await gist(await edge.fetch("/problems/other"))).toBe("404 route_not_found not_applied");
});

test("/ and the error for an unknown path link to /docs", async () => {
  expect(await (await edge.fetch("/")).text()).toContain("http://localhost/docs");
  const browser = { headers: { Accept: "text/html,application/xhtml+xml,*/*;q=0.8" } };
  expect(await (await edge.fetch("/", browser)).text()).toContain('<a href="/docs">');
  const { detail } = await problemIn(await edge.fetch("/nothing"));
  expect(detail).toContain("http://localhost/docs");
});

describe("A page of another origin", () => {
  const headers = { Origin: "https://shop.example" };

  test("may send the methods and headers of the API", async () => {
    const preflight = await edge.fetch("/v1/ns/shop/keys/a", {
      method: "OPTIONS",
      headers: { ...headers, "Access-Control-Request-Method": "PUT" },
    });
    expect(preflight.status).toBe(204);
    expect(preflight.headers.get("Access-Control-Allow-Methods")).toContain("PUT");
    expect(preflight.headers.get("Access-Control-Allow-Headers")).toContain("If-Match");
  });

  test.each([
    "baggage,traceparent,tracestate",
    "authorization,cache-control,x-requested-with",
    "sentry-trace,x-datadog-trace-id,b3,x-request-id",
  ])("may send the headers that libraries add to each request: %s", async (names) => {
    const preflight = await edge.fetch("/v1/ns/shop/keys/a", {
      method: "OPTIONS",
      headers: {
        ...headers,
        "Access-Control-Request-Method": "PUT",
        "Access-Control-Request-Headers": names,
      },
    });
    const allowed = preflight.headers.get("Access-Control-Allow-Headers")!.split(/, */);
    expect(allowed).toEqual(expect.arrayContaining(["If-Match", ...names.split(",")]));
  });

  test("can read the response headers, also of errors", async () => {
    for (const path of ["/livez", "/nowhere", "/v1/ns/NO/keys/a"]) {
      const response = await edge.fetch(path, { headers });
      expect(response.headers.get("Access-Control-Allow-Origin")).toBe("*");
      expect(response.headers.get("Access-Control-Expose-Headers")).toContain("KV-Revision");
      expect(response.headers.get("Server-Timing")).toMatch(
        /^edge;dur=\d+(, (token|search|commit);dur=\d+)*(, attempts;desc=\d+)?$/,
      );
    }
  });

  test.each([
    ["localhost", "https://shop.example", false],
    ["localhost", "null", false],
    ["localhost", "http://localhost:3000", true],
    ["localhost", "http://127.0.0.1:5173", true],
    ["localhost", "http://shop.localhost:3000", true],
    ["localhost", "https://a.b.localhost", true],
    ["localhost", "http://[::1]:8080", true],
    ["localhost", "http://0.0.0.0:8000", true],
    ["localhost", "http://notlocalhost:3000", false],
    ["localhost", "http://localhost.example", false],
    ["localhost", "http://127.0.0.1.example", false],
    ["https://a.example, https://shop.example", "https://shop.example", true],
    ["https://a.example", "https://shop.example", false],
    ["", "https://shop.example", false],
    // The origin of the API itself, which serves /docs.
    ["", "http://localhost", true],
  ])("with CORS_ORIGINS %j, access of %s is %s", async (origins, origin, may) => {
    const vars = { CORS_ORIGINS: origins };
    // Browsers send these without a preflight, and let any page read from a WebSocket.
    for (const [method, path, more] of [
      ["POST", "/v1/ns/shop/txn", { "Content-Type": "text/plain" }],
      ["GET", "/v1/ns/shop/watch?wait=1s", { Upgrade: "websocket" }],
    ] as const) {
      const init = { method, headers: { Origin: origin, ...more } };
      const { code } = await problemIn(await edge.fetch(path, init, vars));
      if (may) expect(code).not.toBe("origin_not_allowed");
      else expect(code).toBe("origin_not_allowed");
    }
  });
});
