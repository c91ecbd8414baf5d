/** Errors that have crossed Workers RPC, which keeps their name and fields, but not their class. */
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { expect, onTestFinished, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { inRoot } from "../support/imports.ts";

const contents = `
  import { DurableObject, WorkerEntrypoint } from "cloudflare:workers";
  import { NonRetryableError as WorkflowError } from "cloudflare:workflows";
  import { hasCode, isRetryable, QuorumKVError } from "./client/error.ts";
  import { QuorumKV } from "./client/index.ts";
  import { NonRetryableError } from "./structures/queue.ts";

  const errors = {
    conflict: () => new QuorumKVError("taken", { code: "precondition_failed" }),
    outage: () => new QuorumKVError("down", { code: "unavailable", retryable: true }),
    final: () => new NonRetryableError("no such user"),
    foreign: () => new WorkflowError("of another package"),
  };

  // The runtime treats an error with the field \`retryable: true\` as a lost connection.
  const failureOf = ({ url }) => errors[new URL(url).pathname.split("/").at(-1)]();

  export class Seats extends WorkerEntrypoint {
    fail(name) {
      throw errors[name]();
    }
    fetch(request) {
      throw failureOf(request);
    }
  }

  export class Gateway extends DurableObject {
    async fetch(request) {
      await this.ctx.blockConcurrencyWhile(() => Promise.reject(failureOf(request)));
    }
  }

  export class Stream extends WorkerEntrypoint {
    fetch(request) {
      return new Response(new ReadableStream({ pull: (body) => body.error(failureOf(request)) }), { status: 502 });
    }
  }

  export default {
    async fetch(request, env, { exports }) {
      const found = {};
      for (const name in errors) {
        const error = await exports.Seats.fail(name).catch((thrown) => thrown);
        const checks = {
          QuorumKVError: error instanceof QuorumKVError,
          NonRetryableError: error instanceof NonRetryableError,
          hasCode: hasCode(error, "precondition_failed"),
          isRetryable: isRetryable(error),
        };
        found[name] = Object.keys(checks).filter((each) => checks[each]);
      }
      found.puts = [];
      for (const key of ["conflict", "outage"]) {
        for (const binding of [exports.Seats, env.GATEWAY.getByName(key), exports.Stream]) {
          const kv = new QuorumKV(binding, { retryMs: 0 });
          found.puts.push(await kv.put(key, "1").catch(({ code, outcome }) => [code, outcome]));
        }
      }
      return Response.json(found);
    },
  };`;

test("An error keeps its kind across RPC, and a binding's error is no result of the store", async () => {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: inRoot("src") },
    external: ["cloudflare:*"],
    bundle: true,
    format: "esm",
    write: false,
  });
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      handleStructuredLogs: () => {},
      modules: [{ type: "ESModule", path: "worker.mjs", contents: outputFiles[0]!.text }],
      compatibilityDate,
      durableObjects: { GATEWAY: "Gateway" },
    }),
  );
  onTestFinished(() => miniflare.dispose());
  expect(await (await miniflare.dispatchFetch("http://app/")).json()).toEqual({
    conflict: ["QuorumKVError", "hasCode"],
    outage: ["QuorumKVError", "isRetryable"],
    final: ["NonRetryableError"],
    foreign: [],
    puts: Array.from({ length: 6 }, () => ["connection_failed", "unknown"]),
  });
});
