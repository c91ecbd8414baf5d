/** The client and the CLI, as the benchmarks of bulk work use them. */
import type { Io, Output } from "../../src/cli/io.ts";
import { run } from "../../src/cli/run.ts";
import { QuorumKV } from "../../src/client/index.ts";

export interface StoreClient {
  readonly kv: QuorumKV;
  /** Runs a command of the CLI in this process. Returns the number of lines of its output. */
  readonly cli: (args: readonly string[], input?: Uint8Array) => Promise<number>;
}

const namespace = "bench";

/** The size in which a pipe delivers its data. */
const pipeBytes = 64 * 1024;

/** Resolves when the namespace exists, so that no operation includes its creation. */
export async function connectToStore(url: string, fetch: Io["fetch"]): Promise<StoreClient> {
  const kv = new QuorumKV({ url, namespace, fetch, timeout: "10m" });
  await kv.put("a", "1");
  await kv.delete("a");
  const cli: StoreClient["cli"] = async (args, input = new Uint8Array(0)) => {
    const [stdout, stderr] = [new Recorder(), new Recorder()];
    const stdin = {
      isTerminal: false,
      readLine: async () => null,
      async *[Symbol.asyncIterator]() {
        for (let at = 0; at < input.length; at += pipeBytes)
          yield input.subarray(at, at + pipeBytes);
      },
    };
    const io = { stdin, stdout, stderr, env: {}, fetch };
    if ((await run([...args, "--url", url, "-n", namespace], io)) !== 0)
      throw new Error(stderr.text);
    return stdout.text.split("\n").length - 1;
  };
  return { kv, cli };
}

class Recorder implements Output {
  readonly isTerminal = false;
  text = "";

  async write(data: string | Uint8Array): Promise<void> {
    this.text += typeof data === "string" ? data : new TextDecoder().decode(data);
  }
}
