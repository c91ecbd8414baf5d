// @module-tag long
/** The platform's traces: one worker receives the spans of another that runs a store. */
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { expect, test } from "vitest";
import { loadLocalWorker } from "../../src/cluster/program.ts";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { localVars } from "../../src/cluster/vars.ts";
import { eventually } from "../support/eventually.ts";

const tail = `export default {
  fetch: () => new Response(),
  tailStream: () => ({ spanContext: { traceId, spanId }, event }) =>
    console.log(JSON.stringify({ traceId, parent: spanId, ...event })),
};`;

interface SpanEvent {
  readonly traceId: string;
  readonly name?: string;
}

test("A write has spans at the edge and at the replica, in one trace", async () => {
  const events: SpanEvent[] = [];
  const module = (contents: string) =>
    [{ type: "ESModule", path: "worker.mjs", contents }] as const;
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      cf: false,
      host: "127.0.0.1",
      port: 0,
      handleStructuredLogs: ({ message }) => {
        if (message.startsWith("{")) events.push(JSON.parse(message) as SpanEvent);
      },
      workers: [
        {
          name: "store",
          modules: [...module(await loadLocalWorker())],
          compatibilityDate,
          bindings: { ...localVars(3), OPEN_STORE: "on" },
          durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
          streamingTails: ["tail"],
        },
        { name: "tail", modules: [...module(tail)], compatibilityDate },
      ],
    }),
  );
  try {
    const url = new URL("/v1/ns/shop/keys/private", await miniflare.ready);
    const tracesOf = (span: string) =>
      events.filter(({ name }) => name === span).map(({ traceId }) => traceId);
    const isTraced = async () => {
      // The tail misses the first events while it starts.
      expect((await fetch(url, { method: "PUT", body: "secret" })).ok).toBe(true);
      const traces = tracesOf("durable_object_subrequest");
      return tracesOf("quorumkv.commit").some((traceId) => traces.includes(traceId));
    };
    await eventually("a write is traced", isTraced, { everyMs: 100 });
    expect(JSON.stringify(events)).not.toContain("private");
  } finally {
    await miniflare.dispose();
  }
});
