import { type Browser, chromium, type Page } from "playwright-core";
import { QuorumKV } from "../../../src/client/index.ts";
import { type Cluster, type ClusterOptions, startCluster } from "../../../src/cluster/start.ts";
import { browserPath, hasSandbox, quietFlags } from "./browser.ts";
import { maxWaitMs } from "../eventually.ts";
import { retryingFetch, createNamespaces } from "../clients/retrying-fetch.ts";

export const rootToken = "t".repeat(32);

export const launchBrowser = (): Promise<Browser> =>
  chromium.launch({
    executablePath: browserPath!,
    chromiumSandbox: hasSandbox,
    args: [...quietFlags],
  });

/** A local cluster that requires tokens, and its dashboard in a tab of Chromium. */
export class DashboardUnderTest {
  readonly cluster: Cluster;
  /** A client with all rights. */
  readonly kv: QuorumKV;
  readonly page: Page;
  /** Violations of the content security policy, and errors of the page itself. */
  readonly problems: string[] = [];
  readonly #browser: Browser;
  #loads = 0;

  private constructor(cluster: Cluster, browser: Browser, page: Page) {
    this.cluster = cluster;
    this.kv = new QuorumKV({ url: cluster.url, token: rootToken, retryMs: maxWaitMs });
    this.page = page;
    this.#browser = browser;
    page.setDefaultTimeout(maxWaitMs);
    page.on("pageerror", (error) => this.problems.push(String(error)));
    page.on("console", (message) => {
      if (/Content Security Policy|Trusted/.test(message.text())) {
        this.problems.push(message.text());
      }
    });
  }

  /**
   * Starts a cluster with the namespace `default`, and signs in with all rights.
   *
   * @param regions those of the replicas; by default they have none.
   * @param options further options of the cluster.
   */
  static async start(
    regions: ClusterOptions["regions"] = [],
    options: ClusterOptions = {},
  ): Promise<DashboardUnderTest> {
    const [cluster, browser] = await Promise.all([
      startCluster({ ...options, regions, vars: { ...options.vars, KV_ROOT_TOKEN: rootToken } }),
      launchBrowser(),
    ]);
    await createNamespaces(cluster.url, ["default"], rootToken);
    const dashboard = new DashboardUnderTest(cluster, browser, await browser.newPage());
    await dashboard.open("");
    await dashboard.signIn(rootToken);
    await dashboard.page.getByRole("heading", { name: "Namespaces" }).waitFor();
    return dashboard;
  }

  /**
   * Loads the page anew, in view mode.
   *
   * @param fragment the part of the address that selects what the page shows.
   */
  async open(fragment: string): Promise<void> {
    // With another query the browser loads the page, although only the fragment differs.
    await this.page.goto(`${this.cluster.url}/ui?${this.#loads++}${fragment}`);
  }

  async signIn(token: string): Promise<void> {
    await this.page.getByLabel("Token").fill(token);
    await this.page.keyboard.press("Enter");
  }

  /** Creates a namespace, and returns its client. */
  async createNamespace(name: string): Promise<QuorumKV> {
    await createNamespaces(this.cluster.url, [name], rootToken);
    return this.kv.namespace(name);
  }

  /** Creates a token with fewer rights. */
  async createToken(rights: object): Promise<string> {
    const response = await retryingFetch(`${this.cluster.url}/v1/tokens`, {
      method: "POST",
      headers: { Authorization: `Bearer ${rootToken}` },
      body: JSON.stringify({ prefixes: [""], ...rights }),
    });
    const { token } = await response.json<{ token: string }>();
    return token;
  }

  async stop(): Promise<void> {
    await Promise.all([this.#browser.close(), this.cluster.stop()]);
  }
}
