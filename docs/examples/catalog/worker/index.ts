/** The Worker: the application's routes, its store, and its two cron triggers. */
import { Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import storeWorker, { createApp } from "quorumkv/worker";
import { adminApi } from "./admin-api.ts";
import { respondToError } from "./http.ts";
import { tenantApi } from "./tenant-api.ts";
import { retryWebhooks } from "./webhooks.ts";

export { Replica, Store } from "quorumkv/worker";

const app = new Hono<{ Bindings: Env }>();

// The dashboard, and the HTTP API for the CLI. Without the secret KV_ROOT_TOKEN, it refuses all requests.
const store = createApp({ basePath: "/kv", requireToken: true });
app.all("/kv/*", (c) => store.fetch(c.req.raw, c.env, c.executionCtx));

app.use(
  bodyLimit({ maxSize: 4096, onError: (c) => c.json({ error: "the body exceeds 4 KiB" }, 413) }),
);
app.route("/", tenantApi);
app.route("/", adminApi);
app.notFound((c) => c.json({ error: "not found" }, 404));
app.onError(respondToError);

export default {
  fetch: app.fetch,
  async scheduled(controller, env, ctx) {
    if (controller.cron === "* * * * *") await retryWebhooks();
    // The other trigger in cloudflare.config.ts backs up each namespace that has changed.
    else await storeWorker.scheduled(controller, env, ctx);
  },
} satisfies ExportedHandler<Env>;
