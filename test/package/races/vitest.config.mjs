/** A minimal configuration of a project that contains the store. */
import { cloudflareTest } from "@cloudflare/vitest-plugin";
import { defineConfig } from "vitest/config";

export default defineConfig({
  plugins: [
    cloudflareTest({
      wrangler: { configPath: "./wrangler.toml" },
      miniflare: { bindings: { KV_ROOT_TOKEN: "a-root-token-only-for-these-tests" } },
    }),
  ],
  resolve: { alias: { "quorumkv/worker": "quorumkv/dev-worker" } },
  test: { testTimeout: 60_000 },
});
