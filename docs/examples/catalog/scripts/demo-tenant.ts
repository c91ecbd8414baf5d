/** A Vite plugin for `npm run dev`: creates the tenant `demo`, and prints the webhooks that it receives. */
import { readFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { parseEnv } from "node:util";
import type { Plugin } from "vite";

const receiverPath = "/demo-receiver";

export function demoTenant(): Plugin {
  return {
    name: "demo-tenant",
    configureServer({ config: { logger, server }, httpServer, middlewares }) {
      middlewares.use(receiverPath, (request, response, next) => {
        text(request).then((body) => {
          logger.info(`Webhook: ${body}`);
          response.end();
        }, next);
      });
      httpServer?.once("listening", () => {
        const origin = `http://127.0.0.1:${server.port}`;
        createTenant(origin).then(
          (apiKey) => logger.info(`\n  Sign in at ${origin} as demo, with the API key ${apiKey}\n`),
          (error: unknown) => logger.error(`Cannot create the tenant demo: ${String(error)}`),
        );
      });
    },
  };
}

/** Sends the requests that an operator would send, and returns the tenant's new API key. */
async function createTenant(origin: string): Promise<string> {
  const { ADMIN_TOKEN } = parseEnv(readFileSync(".dev.vars", "utf8"));
  const send = async (method: string, path: string, body: object): Promise<unknown> => {
    const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };
    const response = await fetch(origin + path, { method, headers, body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
    return response.json();
  };
  await send("PUT", "/admin/tenants/demo", { maxProducts: 5, webhookUrl: origin + receiverPath });
  const { apiKey } = (await send("POST", "/admin/tenants/demo/key", {})) as { apiKey: string };
  return apiKey;
}
