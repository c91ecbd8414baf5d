// @module-tag long
/** A web page in Chromium whose host name leads to the local cluster, as after DNS rebinding. */
import { type Browser, chromium, type Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { browserPath, hasSandbox, quietFlags } from "../support/programs/browser.ts";
import { maxWaitMs } from "../support/eventually.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";

/** The page's address, for the functions that run in the browser. */
declare const location: URL;

describe.skipIf(browserPath === null)("In a browser", () => {
  let cluster: Cluster;
  let browser: Browser;
  let page: Page;

  beforeAll(async () => {
    const hosts = "--host-resolver-rules=MAP *.example 127.0.0.1";
    [cluster, browser] = await Promise.all([
      startCluster({ allowedHosts: ["kv.example"] }),
      chromium.launch({
        executablePath: browserPath!,
        chromiumSandbox: hasSandbox,
        args: [...quietFlags, hosts],
      }),
    ]);
    page = await browser.newPage();
    page.setDefaultTimeout(maxWaitMs);
    const url = `${cluster.url}/v1/ns/default/keys/a`;
    expect((await retryingFetch(url, { method: "PUT", body: "secret" })).status).toBe(201);
  });

  afterAll(() => Promise.all([browser?.close(), cluster?.stop()]));

  /** Opens the dashboard under another name of the cluster. */
  async function open(host: string): Promise<string> {
    const { port } = new URL(cluster.url);
    await page.goto(`http://${host}:${port}/ui`);
    return page.innerText("body");
  }

  /** Reads the key in each way that a page has. A WebSocket only connects. */
  const readKey = (): Promise<string[]> =>
    page.evaluate(async () => {
      const path = "/v1/ns/default/keys/a";
      const disguise = { "User-Agent": "curl/8.0", "Accept-Language": "*", Range: "bytes=0-" };
      const requests: object[] = [
        {},
        { headers: disguise, referrerPolicy: "no-referrer", credentials: "omit" },
        { method: "PUT", body: "changed" },
      ];
      const responses = requests.map(async (init) => (await fetch(path, init)).text());
      const socket = new WebSocket(`ws://${location.host}/v1/ns/default/watch`);
      const connection = new Promise<string>((resolve) => {
        socket.addEventListener("open", () => resolve("open"));
        socket.addEventListener("error", () => resolve("refused"));
      });
      return Promise.all([...responses, connection]);
    });

  test("a page that leads to the cluster cannot use it, and names the remedy", async () => {
    expect(await open("evil.example")).toContain("--allow-host evil.example");
    const [plain, disguised, write, socket] = await readKey();
    for (const answer of [plain, disguised, write]) expect(answer).toContain("origin_not_allowed");
    expect(socket).toBe("refused");
    const stored = await retryingFetch(`${cluster.url}/v1/ns/default/keys/a`);
    expect(await stored.text()).toBe("secret");
  });

  test.each(["kv.example", "kv.localhost"])("the dashboard works as %s", async (host) => {
    await open(host);
    await page.getByRole("link", { name: "default", exact: true }).waitFor();
    const [plain, , , socket] = await readKey();
    expect([plain, socket]).toEqual([expect.stringMatching(/^(?:secret|changed)$/), "open"]);
  });
});
