import assert from "node:assert/strict";
import * as client2 from "@modelcontextprotocol/client";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { WebStandardStreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/webStandardStreamableHttp.js";
import * as server2 from "@modelcontextprotocol/server";
import { QuorumKVEvents } from "quorumkv/mcp";

const sdk1 = {
  Client,
  StreamableHTTPClientTransport,
  McpServer,
  WebStandardStreamableHTTPServerTransport,
};
const sdk2 = { ...client2, ...server2 };

/** A client that loses its connection during a call gets each message once, whenever and wherever it reconnects. */
export default async function (kv) {
  for (const sdk of [sdk1, sdk2]) {
    await reconnect(kv, sdk, { isRunning: false, hasSession: false });
    await reconnect(kv, sdk, { isRunning: true, hasSession: false });
    await reconnect(kv, sdk, { isRunning: true, hasSession: false, sharesStore: true });
    await reconnect(kv, sdk, { isRunning: true, hasSession: true });
  }
}

/** Without a session, each request is for a new server, as in Workers. */
async function reconnect(kv, sdk, { isRunning, hasSession, sharesStore }) {
  const openStore = () => new QuorumKVEvents(kv, { prefix: "mcp/ann/" });
  const shared = sharesStore ? openStore() : null;
  let calls = 0;
  let reconnections = 0;
  const reconnected = Promise.withResolvers();
  const startServer = async () => {
    const server = new sdk.McpServer({ name: "shop", version: "1.0.0" });
    server.registerTool("order", { description: "Orders" }, async (context) => {
      const { _meta, sendNotification, notify = sendNotification } = context.mcpReq ?? context;
      if (isRunning) await reconnected.promise;
      const params = { progressToken: _meta.progressToken, progress: 1 };
      await notify({ method: "notifications/progress", params });
      return { content: [{ type: "text", text: `order ${++calls}` }] };
    });
    const transport = new sdk.WebStandardStreamableHTTPServerTransport({
      eventStore: shared ?? openStore(),
      sessionIdGenerator: hasSession ? () => "ann" : undefined,
    });
    await server.connect(transport);
    return transport;
  };
  const session = hasSession ? await startServer() : null;
  const fetch = async (url, init) => {
    const request = new Request(url, init);
    const isReconnection = request.headers.has("Last-Event-ID");
    if (request.method === "GET" && !isReconnection) return new Response(null, { status: 405 });
    const response = await (session ?? (await startServer())).handleRequest(request);
    if (isReconnection) {
      reconnections++;
      reconnected.resolve();
    }
    if (!String(init.body).includes("tools/call")) return response;
    // The connection breaks after the first event, which has only an id.
    if (isRunning) return new Response((await response.body.getReader().read()).value, response);
    const [first] = (await response.text()).split("\n\n");
    return new Response(`${first}\n\n`, response);
  };
  const reconnectionOptions = {
    initialReconnectionDelay: 10,
    maxReconnectionDelay: 100,
    reconnectionDelayGrowFactor: 1,
    maxRetries: 3,
  };
  const client = new sdk.Client({ name: "test", version: "1.0.0" });
  const url = new URL("https://mcp.example/");
  const transport = new sdk.StreamableHTTPClientTransport(url, { fetch, reconnectionOptions });
  await client.connect(transport);
  const received = [];
  const { onmessage } = transport;
  Object.assign(transport, {
    onmessage: (message) => {
      received.push(message.method ?? "result");
      onmessage(message);
    },
  });
  const options = [...(sdk === sdk1 ? [undefined] : []), { onprogress() {} }];
  const { content } = await client.callTool({ name: "order" }, ...options);
  assert.deepEqual(content, [{ type: "text", text: "order 1" }]);
  assert.deepEqual([received, reconnections], [["notifications/progress", "result"], 1]);
  await client.close();
}
