/** `npm run build:bundles`, in a copy of the source. */
import { execFile } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { documentTextAt } from "../../src/edge/openapi/document-text.ts";
import { generateDocument } from "../../src/generate/openapi.ts";
import { inRoot } from "../support/imports.ts";

test("The served OpenAPI document describes the present operations and types", () => {
  expect(JSON.parse(documentTextAt(""))).toEqual(generateDocument());
});

test("The generated modules follow the source, and are written only if they change", async () => {
  using copy = mkdtempDisposableSync(join(tmpdir(), "quorumkv-generate-"));
  const inCopy = (path: string): string => join(copy.path, path);
  const filter = (path: string): boolean => !path.endsWith(".generated.ts");
  for (const path of ["src", "package.json", "tsconfig.json"])
    cpSync(inRoot(path), inCopy(path), { recursive: true, filter });
  mkdirSync(inCopy("node_modules"));
  for (const name of readdirSync(inRoot("node_modules")).filter((each) => !each.startsWith(".")))
    symlinkSync(inRoot(`node_modules/${name}`), inCopy(`node_modules/${name}`), "junction");
  const generate = () => promisify(execFile)(process.execPath, [inCopy("src/generate/main.ts")]);
  const read = (path: string): string => readFileSync(inCopy(path), "utf8");
  const edit = (path: string, from: string, to: string): void =>
    writeFileSync(inCopy(path), read(path).replace(from, to));
  const assets = "src/edge/ui/assets.generated.ts";
  const document = "src/edge/openapi/document.generated.ts";

  await generate();
  const { mtimeMs } = statSync(inCopy(document));
  edit("src/ui/index.html", "<title>", "<title>A new title");
  await generate();
  expect(read(assets).includes("A new title")).toBe(true);
  expect(statSync(inCopy(document)).mtimeMs).toBe(mtimeMs);

  // As after an interrupted write.
  writeFileSync(inCopy(document), "export const");
  await generate();
  expect(read(document) === readFileSync(inRoot(document), "utf8")).toBe(true);
});
