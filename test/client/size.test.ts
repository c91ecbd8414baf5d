import { gzipSync } from "node:zlib";
import { build } from "esbuild";
import { expect, test } from "vitest";

// The limit is an alarm for accidents, such as the import of a large module.
test("The client has at most 23 kB with gzip, and imports nothing", async () => {
  const { outputFiles, metafile } = await build({
    entryPoints: [new URL("../../src/client/index.ts", import.meta.url).pathname],
    bundle: true,
    minify: true,
    format: "esm",
    write: false,
    metafile: true,
    // Fails for an import that no browser has.
    platform: "browser",
  });
  expect(gzipSync(outputFiles[0]!.contents).byteLength).toBeLessThanOrEqual(23_000);
  expect(Object.keys(metafile.inputs).every((path) => path.startsWith("src/client/"))).toBe(true);
});
