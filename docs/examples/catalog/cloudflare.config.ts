import { bindings, defineConfig, exports, triggers } from "cf/config";
// The attribute gives `exports` of "cloudflare:workers" its types, without running the Worker here.
import * as entrypoint from "./worker/index.ts" with { type: "cf-worker" };

const common = {
  // Keeps a deployment from overloading a busy namespace.
  CF_VERSION_METADATA: bindings.versionMetadata(),
  // Places each tenant near the request that creates it. The cron trigger reads `shared` first, so create that with --regions.
  REGIONS: bindings.text("auto"),
  // Pages of other origins cannot use the store's HTTP API.
  CORS_ORIGINS: bindings.text(""),
  // The timeout of the clients in worker/store.ts. It is longer than a failover.
  CLIENT_TIMEOUT: bindings.text("5s"),
  // List every secret: Vite loads no others from .dev.vars.
  KV_ROOT_TOKEN: bindings.secret(),
  ADMIN_TOKEN: bindings.secret(),
};

// A Preview must not get the backup bucket of production.
const production = {
  // With a history, `quorumkv restore` can undo a mistake.
  DEFAULT_HISTORY: bindings.text("24h"),
  BACKUP_KEEP: bindings.text("7d,4w,12m"),
  BACKUPS: bindings.r2({ name: "catalog-backups" }),
};

export default defineConfig(({ isPreview }) => ({
  worker: {
    name: "catalog",
    entrypoint,
    compatibilityDate: "2026-11-17",
    // Add no binding to this class: in a Preview, it would lead to the data of production.
    exports: { Replica: exports.durableObject({ storage: "sqlite" }) },
    env: { ...common, ...(isPreview ? {} : production) },
    // The first trigger retries webhooks, and the second makes backups: see worker/index.ts.
    triggers: ["* * * * *", "0 3 * * *"].map((schedule) => triggers.scheduled({ schedule })),
    assets: { runWorkerFirst: ["/api/*", "/admin/*", "/kv/*"] },
    observability: {
      enabled: true,
      // The URL of a watch can contain an access token.
      redactQueryString: true,
      // Cloudflare would bill a log line for each request and alarm of each replica.
      logs: { enabled: true, invocationLogs: false },
      traces: { enabled: false },
    },
  },
}));
