import { cloudflareTest } from "@cloudflare/vitest-plugin";
import { defineConfig } from "vitest/config";

export default defineConfig({
  plugins: [
    cloudflareTest({
      config: "./cloudflare.config.ts",
      miniflare: {
        bindings: {
          KV_ROOT_TOKEN: "a-root-token-only-for-these-tests",
          ADMIN_TOKEN: "an-admin-token-only-for-these-tests",
          // No test should fail because its machine is busy.
          CLIENT_TIMEOUT: "50s",
        },
      },
    }),
  ],
  // The same store, whose replicas a test can kill.
  resolve: { alias: { "quorumkv/worker": "quorumkv/dev-worker" } },
  test: {
    testTimeout: 120_000,
    hookTimeout: 60_000,
    expect: { poll: { timeout: 60_000 } },
    // Tests cause failures on purpose, and the Worker logs them.
    silent: "passed-only",
  },
});
