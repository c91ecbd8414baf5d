import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { buildAssets } from "../../src/ui/build.ts";

test("The bundle of the dashboard is small", async () => {
  const { module } = await buildAssets();
  // An alarm for accidents, such as the import of a large library.
  expect(gzipSync(module).byteLength).toBeLessThan(90_000);
});
