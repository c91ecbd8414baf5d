import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Pool } from "undici";
import type { TestContext } from "vitest";
import { maxWaitMs } from "../support/eventually.ts";
import { reservePorts } from "../support/clusters/reserved-ports.ts";
import { Inspector } from "../support/measuring/inspector.ts";
import { diskFolder } from "../support/clusters/memory-disk.ts";
import { Workerd } from "../support/clusters/workerd.ts";

export interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly text: string;
}

/** An error response that a busy machine can cause. */
class TooSlow extends Error {}

/** One workerd, whose only isolate has the edge and all objects. It ends with the test. */
export class Isolate {
  readonly url: string;
  /** For all requests. */
  readonly headers: Readonly<Record<string, string>>;
  readonly #inspector: Inspector;
  /** `fetch` would take more CPU time than the store. */
  readonly #pool: Pool;

  private constructor(url: string, inspector: Inspector, token: string | undefined) {
    this.url = url;
    this.headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    this.#inspector = inspector;
    // workerd closes an idle connection after 5 s.
    this.#pool = new Pool(url, { keepAliveTimeout: 1000 });
  }

  static async start(
    script: string,
    vars: Readonly<Record<string, string>>,
    { onTestFailed, onTestFinished }: TestContext,
  ): Promise<Isolate> {
    const folder = mkdtempSync(join(diskFolder(), "quorumkv-heap-"));
    const [port, inspectorPort] = (await reservePorts(2)) as [number, number];
    const workerd = new Workerd({ folder, port, inspectorPort, script, vars });
    onTestFailed(() => console.error(`The output of workerd ends with:\n${workerd.log}`));
    onTestFinished(async () => {
      await workerd.kill();
      rmSync(folder, { recursive: true, force: true });
    });
    await workerd.start();
    const inspector = await Inspector.open(`127.0.0.1:${inspectorPort}`);
    return new Isolate(workerd.url, inspector, vars["KV_ROOT_TOKEN"]);
  }

  /** The heap and the buffers after a garbage collection, in MB. */
  async megabytes(): Promise<number> {
    // The first collection frees the runtime's objects, which keep others alive until then.
    const measured = this.#inspector.memoryBytes().then(() => this.#inspector.memoryBytes());
    for (;;) {
      const bytes = await Promise.race([measured, sleep(100, null)]);
      if (bytes !== null) return bytes / 1e6;
      // workerd runs a collection only after an event, and a sleeping group has none.
      await this.send("GET /livez", [200]);
    }
  }

  /**
   * @param request the method and the path.
   * @throws Error if the response has none of the expected statuses.
   */
  async send(
    request: string,
    expected: readonly number[],
    body: string | null = null,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<Reply> {
    const [method, path] = request.split(" ") as [string, string];
    const options = { method, path, body, headers: { ...this.headers, ...headers } };
    const response = await this.#pool.request(options);
    const [status, text] = [response.statusCode, await response.body.text()];
    if (expected.includes(status)) return { status, headers: response.headers, text };
    throw errorOf(request, status, text);
  }
}

export function errorOf(request: string, status: number, text: string): Error {
  const isSlow = /"code":"(?:no_leader|unavailable|not_ready|overloaded|outcome_unknown)"/.test(
    text,
  );
  return new (isSlow ? TooSlow : Error)(`${request} has returned ${status}: ${text}`);
}

/** Runs `attempt` again after the errors that a busy machine can cause. */
export async function patiently<T>(attempt: () => Promise<T>): Promise<T> {
  const endMs = Date.now() + maxWaitMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof TooSlow) || Date.now() > endMs) throw error;
      await sleep(100);
    }
  }
}

/** Lets concurrent clients complete `count` rounds together. */
export async function runRounds(
  count: number,
  clients: number,
  round: (client: number) => Promise<unknown>,
): Promise<void> {
  let begun = 0;
  const run = async (client: number): Promise<void> => {
    while (begun++ < count) await patiently(() => round(client));
  };
  await Promise.all(Array.from({ length: clients }, (_, client) => run(client)));
}
