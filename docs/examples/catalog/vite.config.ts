import { cloudflare } from "@cloudflare/vite-plugin";
import { defineConfig } from "vite";
import { demoTenant } from "./scripts/demo-tenant.ts";

// Lets you kill replicas in development. The build never contains that code.
const devWorker = { find: "quorumkv/worker", replacement: "quorumkv/dev-worker" };

export default defineConfig(({ command }) => ({
  plugins: [demoTenant(), cloudflare()],
  build: { minify: true },
  resolve: { alias: command === "serve" ? [devWorker] : [] },
  // The CLI sends the root token to the port in package.json, so Vite must not choose another.
  server: { host: "127.0.0.1", port: 5173, strictPort: true },
}));
