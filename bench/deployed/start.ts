import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { reservePorts } from "../../test/support/clusters/reserved-ports.ts";
import { bundleWorker } from "../../test/support/clusters/worker-bundle.ts";
import { Workerd } from "../../test/support/clusters/workerd.ts";
import type { Subject } from "../subject.ts";

/** A store whose edge and objects have a process each. */
export interface SeparateStore extends Subject {
  readonly edgePid: number;
  readonly objectPids: readonly number[];
}

/** As in wrangler.toml. */
const settings = {
  REPLICAS: "3",
  REGIONS: "wnam,enam,weur",
  HEARTBEAT_MS: "500",
  ELECTION_MIN_MS: "2000",
  ELECTION_MAX_MS: "4000",
  SLEEP_AFTER_MS: "1000",
};

/** The Workers of each store, the number of its objects, and the path of its keys. */
const stores = {
  plain: { object: "plain-object.ts", count: 1, edge: "plain-edge.ts", prefix: "/" },
  naive: { object: "naive-replicas.ts", count: 3, edge: "naive-edge.ts", prefix: "/" },
  quorumkv: { object: "replica.ts", count: 3, edge: "edge.ts", prefix: "/v1/ns/bench/keys/" },
  distant: {
    object: "distant-replica.ts",
    count: 3,
    edge: "edge.ts",
    prefix: "/v1/ns/bench/keys/",
  },
} as const;

interface StartOptions {
  /** The folder with `src` and `bench`, from the root of the project. */
  readonly tree?: string;
}

/** Starts a store. */
export async function startSeparately(
  name: keyof typeof stores,
  { tree = "." }: StartOptions = {},
): Promise<SeparateStore> {
  const { object, count, edge, prefix } = stores[name];
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-bench-"));
  const ports = await reservePorts(count + 1);
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  const vars = { ...settings, OBJECT_URLS: JSON.stringify(urls) };
  const startProcess = async (entry: string, port: number): Promise<Workerd> => {
    const script = await bundleWorker(null, `${tree}/bench/deployed/${entry}`);
    const workerd = new Workerd({
      folder: join(folder, String(port)),
      port,
      script,
      vars,
    });
    await workerd.start();
    return workerd;
  };
  const objects = await Promise.all(
    ports.slice(0, count).map((port) => startProcess(object, port)),
  );
  const worker = await startProcess(edge, ports[count]!);
  const all = [worker, ...objects];
  return {
    origin: worker.url,
    style: "path",
    prefix,
    pids: all.map(({ pid }) => pid!),
    edgePid: worker.pid!,
    objectPids: objects.map(({ pid }) => pid!),
    stop: async () => {
      await Promise.all(all.map((each) => each.kill()));
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
