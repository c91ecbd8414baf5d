import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { formatOpenApiModule, generateDocument, openApiModulePath } from "../../docs/openapi.ts";
import { documentTextAt } from "../../src/edge/openapi/document-text.ts";

test("The committed OpenAPI document describes the present operations and types", () => {
  const document = generateDocument();
  // A comparison of the texts would print 200 KB.
  const isCurrent = readFileSync(openApiModulePath, "utf8") === formatOpenApiModule(document);
  expect(isCurrent, "run `npm run docs`, and commit src/edge/openapi/document.generated.ts").toBe(
    true,
  );
  expect(JSON.parse(documentTextAt(""))).toEqual(JSON.parse(JSON.stringify(document)));
});
