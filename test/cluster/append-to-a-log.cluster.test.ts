// @module-tag long
/** The Worker and the page of docs/guides/watches-and-logs.md, in workerd and Chromium. */
import { join } from "node:path";
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { expect, onTestFinished, test } from "vitest";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { filesIn } from "../support/manual/worker-examples.ts";
import { browserPath } from "../support/programs/browser.ts";
import { launchBrowser } from "../support/programs/dashboard.ts";

const source = join(import.meta.dirname, "../../src");
const files = filesIn("watches-and-logs.md");

/** `/events` ends each response after five events, so that the browser must resume. */
const contents = `
  ${files.get("replies.ts")!.replace("export default", "const replies =")}
  import { faultsOf } from "./cluster/worker-faults.ts";
  const resumed = [];
  let hasLeft = false;
  function firstEvents(response, left = 6) {
    // A slow run also gets comments, which begin with a colon.
    const transform = (chunk, to) => (to.enqueue(chunk), chunk[0] === 58 || --left || to.terminate());
    return new Response(response.body.pipeThrough(new TransformStream({ transform })), response);
  }
  export default {
    async fetch(request, env, ctx) {
      const store = ctx.exports.Store({ props: { namespace: "default" } });
      const faults = faultsOf(ctx.exports.Store);
      switch (new URL(request.url).pathname) {
        case "/events":
          resumed.push(request.headers.get("Last-Event-ID"));
          return firstEvents(replies.fetch(request, env, ctx));
        case "/idle":
          request.signal.addEventListener("abort", () => (hasLeft = true));
          return replies.fetch(request, env, ctx);
        case "/left":
          return Response.json(hasLeft);
        case "/append":
          const kv = new QuorumKV(store, { timeout: "1m" });
          return Response.json(await kv.append("replies/a%20b/", await request.json()));
        case "/kill":
          await faults.kill(await faults.leader());
          return Response.json(null);
        case "/resumed":
          return Response.json(resumed);
        default:
          const page = "<script>" + ${JSON.stringify(files.get("reply.js"))} + "</script>";
          return new Response(page + "<pre></pre>", { headers: { "Content-Type": "text/html" } });
      }
    },
  };`;

async function startWorker(): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents, loader: "ts", resolveDir: source },
    alias: {
      quorumkv: join(source, "client/index.ts"),
      "quorumkv/worker": join(source, "package/dev-worker.ts"),
    },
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
      compatibilityDate,
      compatibilityFlags: ["enable_request_signal"],
      modules: [{ type: "ESModule", path: "replies.mjs", contents: outputFiles[0]!.text }],
      bindings: { KV_ROOT_TOKEN: "t".repeat(32) },
      durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
    }),
  );
  onTestFinished(() => miniflare.dispose());
  return (await miniflare.ready).origin;
}

test.skipIf(browserPath === null)(
  "The page shows each piece once and in order, across reconnects and a killed leader",
  async () => {
    const [url, browser] = await Promise.all([startWorker(), launchBrowser()]);
    onTestFinished(() => browser.close());
    const post = async (path: string, body: unknown = null) =>
      (await fetch(url + path, { method: "POST", body: JSON.stringify(body) })).json();
    const pieces = Array.from({ length: 18 }, (_, i) => `${i} é\n\nid: 1\n`);
    pieces[12] = "long ".repeat(20_000);

    const page = await browser.newPage();
    await page.goto(url);
    await page.evaluate(`showReply("a b", document.querySelector("pre"))`);
    await page.evaluate(
      `new Promise((end) => (new EventSource("/idle?reply=c").onopen = ({ target }) => end(target.close())))`,
    );
    const shown = () => page.locator("pre").textContent();
    const keys: string[] = [];
    for (const [i, text] of pieces.entries()) {
      if (i === 7) {
        await expect.poll(shown, { timeout: 60_000 }).toBe(pieces.slice(0, i).join(""));
        await post("/kill");
      }
      keys.push(((await post("/append", { text, done: i === 17 })) as { key: string }).key);
    }
    await expect.poll(shown, { timeout: 60_000 }).toBe(pieces.join(""));
    expect(await post("/resumed")).toEqual([null, keys[4], expect.any(String), expect.any(String)]);
    // The request of a silent stream ends too, which frees its watch.
    await expect.poll(() => post("/left"), { timeout: 60_000 }).toBe(true);
  },
);

test("An invalid reply or Last-Event-ID is the visitor's error", async () => {
  const url = await startWorker();
  const statusOf = async (reply: string, id = ""): Promise<number> =>
    (await fetch(`${url}/idle?reply=${reply}`, { headers: { "Last-Event-ID": id } })).status;
  for (const id of ["-1", "0", "replies/b/1800000000000000", "replies/a/1"])
    expect(await statusOf("a", id), id).toBe(400);
  for (const reply of ["", "..", "x".repeat(3000)]) expect(await statusOf(reply)).toBe(404);
});
