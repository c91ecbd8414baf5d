/** The bundle of the dashboard that is committed. */
import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { assetsPath, buildAssets } from "../../src/ui/build.ts";

test("is the one that `npm run build:ui` writes, and small", async () => {
  const { module } = await buildAssets();
  const isCurrent = readFileSync(assetsPath, "utf8") === module;
  expect(isCurrent, "run `npm run build:ui`, and commit src/edge/ui/assets.generated.ts").toBe(
    true,
  );
  // An alarm for accidents, such as the import of a large library.
  expect(gzipSync(module).byteLength).toBeLessThan(90_000);
});
