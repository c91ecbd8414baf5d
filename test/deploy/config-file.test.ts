import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { describeReplacedConfig } from "../../src/deploy/config-file.ts";

test.each<[files: string, folder: string, named: string | undefined, isRefused: boolean]>([
  ["wrangler.toml", ".", undefined, false],
  ["wrangler.toml cloudflare.config.ts", ".", undefined, true],
  ["wrangler.jsonc cloudflare.config.ts", "app", undefined, true],
  ["wrangler.toml cloudflare.config.ts", ".", "wrangler.toml", true],
  ["wrangler.toml app/cloudflare.config.ts", "app", undefined, true],
  ["cloudflare.config.ts", ".", undefined, true],
  ["cloudflare.config.ts app/wrangler.toml", "app", undefined, false],
  ["cloudflare.config.ts app/wrangler.toml", ".", "app/wrangler.toml", false],
  ["cloudflare.config.ts cart.toml", ".", "cart.toml", false],
])("With %s, a deployment in %s of %s is refused: %s", (files, folder, named, isRefused) => {
  using root = mkdtempDisposableSync(join(tmpdir(), "quorumkv-test-"));
  mkdirSync(join(root.path, "app"));
  for (const file of files.split(" ")) writeFileSync(join(root.path, file), "");
  expect(describeReplacedConfig(join(root.path, folder), named)).toEqual(
    isRefused ? expect.stringContaining("npx cf deploy") : null,
  );
});
