/** A simulated store with several namespaces, and the CLI for it. */
import { runScheduledBackups } from "../../src/edge/backups/scheduled.ts";
import { createApp } from "../../src/edge/app.ts";
import type { EdgeBindings } from "../../src/base/bindings.ts";
import type { StatusPage } from "../../src/protocol/store-status.ts";
import { CliUnderTest, type Surroundings } from "../cli/cli-under-test.ts";
import { bearer, guardedWorld, rootToken } from "./access-control.ts";
import type { World, OtherWorker, WorldOptions } from "./world.ts";

const app = createApp();
const cli = new CliUnderTest();

type EdgeWork = (env: EdgeBindings, context: ExecutionContext) => Promise<unknown>;

export class Tenants {
  readonly world: World;
  /** Changes the bindings with which the Worker handles requests. */
  adapt = (env: EdgeBindings): EdgeBindings => env;
  #edgeWork: EdgeWork | null = null;

  constructor({ vars, ...options }: Partial<WorldOptions> = {}) {
    const fetch: OtherWorker["fetch"] = async (request, env, context) => {
      if (!request.url.endsWith("/v1/work")) return app.fetch(request, this.adapt(env), context);
      await this.#edgeWork!(env, context);
      return new Response();
    };
    this.world = guardedWorld({
      regions: ["enam", "wnam", "weur"],
      vars: { SLEEP_AFTER_MS: "1000", ...vars },
      worker: { fetch } as OtherWorker,
      ...options,
    });
  }

  /** Runs a test in which each namespace has the key `a`. */
  run(names: readonly string[], work: (store: Tenants) => Promise<void>): Promise<void> {
    return this.world.run(async () => {
      for (const name of names) await this.send("PUT", `/v1/ns/${name}/keys/a`, name);
      await this.world.pause(60_000);
      await work(this);
    });
  }

  async send(method: string, path: string, body?: string, token = rootToken): Promise<string> {
    return (await this.world.succeed("enam", method, path, { body, ...bearer(token) })).text;
  }

  async page(query = "", token = rootToken): Promise<StatusPage> {
    return JSON.parse(await this.send("GET", `/v1/status?${query}`, undefined, token));
  }

  /** The reasons for attention, by namespace. */
  async reasons(): Promise<Record<string, string>> {
    const { namespaces } = await this.page();
    return Object.fromEntries(
      namespaces.map(({ name, attention }) => [name, attention.map(({ reason }) => reason).join()]),
    );
  }

  /** The samples of a scrape without names, without the prefix `quorumkv_`. */
  async scrape(token = rootToken): Promise<Record<string, number>> {
    const text = await this.send("GET", "/metrics", undefined, token);
    return Object.fromEntries(
      Array.from(text.matchAll(/^quorumkv_(\S+) (\S+)$/gm), ([, name, n]) => [name, Number(n)]),
    );
  }

  async atEdge(work: EdgeWork): Promise<void> {
    this.#edgeWork = work;
    await this.send("POST", "/v1/work");
  }

  backUp = (): Promise<void> => this.atEdge(runScheduledBackups);

  readonly fetch = (url: string, init: RequestInit = {}): Promise<Response> =>
    this.world.fetch("enam", init.method ?? "GET", url.replace("http://store.test", ""), init);

  cli(line: string | readonly string[], { env, ...more }: Surroundings = {}) {
    const surroundings = { fetch: this.fetch, env: { QUORUMKV_TOKEN: rootToken, ...env }, ...more };
    return cli.run(typeof line === "string" ? line.split(" ") : line, surroundings);
  }
}
