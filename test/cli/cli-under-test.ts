import { run } from "../../src/cli/run.ts";
import { systemNamespace } from "../../src/protocol/limits.ts";
import { app, lifetime } from "../edge/edge-under-test.ts";
import { RealStore } from "../support/edge/real-store.ts";

let count = 0;

/** The line with which a destructive command names the store of these tests. */
export const storeLine = "quorumkv: the store is store.test, from QUORUMKV_URL\n";

/** The surroundings of a run of the command. */
export interface Surroundings {
  /** Standard input: its chunks. Reading fails at an error. */
  readonly stdin?: readonly (string | Uint8Array | Error)[];
  /** The streams that are terminals. */
  readonly terminals?: readonly ("stdin" | "stdout" | "stderr")[];
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly fetch?: (url: string, init?: RequestInit) => Promise<Response>;
  /** Receives what is written to standard output. An error ends the command. */
  readonly onOutput?: (text: string) => void;
}

export interface Completed {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  readonly bytes: Buffer;
}

/** The command with the app and a real replica, in one process. */
export class CliUnderTest {
  readonly store = new RealStore(`cli-${count++}`);
  readonly #env: object;
  /** All requests, as "GET /keys/a?values=true" without the path of the namespace. */
  readonly requests: string[] = [];

  constructor() {
    const registry = new RealStore(systemNamespace);
    const get = (name: string) =>
      (name.startsWith(`${systemNamespace}/`) ? registry : this.store).env.REPLICA.get(name);
    this.#env = { ...this.store.env, REPLICA: { idFromName: (name: string) => name, get } };
  }

  readonly fetch = async (url: string, init?: RequestInit): Promise<Response> => {
    const request = new Request(url, init);
    const path = url.replace(/^http:\/\/store\.test\/v1(?:\/ns\/cli-\d+)?/, "");
    this.requests.push(`${request.method} ${path}`);
    return app.fetch(request, this.#env, lifetime);
  };

  async run(
    args: readonly string[],
    { stdin = [], terminals = [], env = {}, fetch = this.fetch, onOutput }: Surroundings = {},
  ): Promise<Completed> {
    const written = { stdout: [] as Uint8Array[], stderr: [] as Uint8Array[] };
    const output = (name: "stdout" | "stderr") => ({
      isTerminal: terminals.includes(name),
      write: async (data: string | Uint8Array) => {
        written[name].push(Buffer.from(data));
        if (name === "stdout") onOutput?.(data.toString());
      },
    });
    const chunks = stdin.values();
    const code = await run(args, {
      stdin: {
        isTerminal: terminals.includes("stdin"),
        readLine: async () => chunks.next().value?.toString() ?? null,
        async *[Symbol.asyncIterator]() {
          for (const chunk of chunks) {
            if (chunk instanceof Error) throw chunk;
            yield Buffer.from(chunk);
          }
        },
      },
      stdout: output("stdout"),
      stderr: output("stderr"),
      env: {
        QUORUMKV_URL: "http://store.test",
        QUORUMKV_NAMESPACE: this.store.namespace,
        ...env,
      },
      fetch,
    });
    const bytes = Buffer.concat(written.stdout);
    return {
      code,
      stdout: bytes.toString(),
      stderr: Buffer.concat(written.stderr).toString(),
      bytes,
    };
  }

  /** Runs a command that must succeed, and returns its output. */
  async output(args: readonly string[], surroundings?: Surroundings): Promise<string> {
    const { code, stdout, stderr } = await this.run(args, surroundings);
    if (code !== 0) throw new Error(`${args.join(" ")} returned ${code}: ${stderr}`);
    return stdout;
  }
}
