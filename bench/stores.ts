/** Starts the stores that the benchmarks compare. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { reservePort } from "../test/support/clusters/reserved-ports.ts";
import { Workerd } from "../test/support/clusters/workerd.ts";
import { bundleWorker } from "../test/support/clusters/worker-bundle.ts";
import { startEtcd } from "./peers/etcd.ts";
import type { Subject } from "./subject.ts";

/** The names of the stores in the report. */
export type SubjectName = keyof typeof starts;

const starts = {
  "plain Durable Object": () => startWorker("bench/peers/plain-object.ts", "/"),
  "naive fan-out to 3": () => startWorker("bench/peers/naive-replicas.ts", "/"),
  "quorumkv, 1 replica": () => startQuorumkv(1),
  "quorumkv, 3 replicas": () => startQuorumkv(3),
  "quorumkv, 5 replicas": () => startQuorumkv(5),
  "etcd, 3 members": () => startEtcd(),
} satisfies Readonly<Record<string, () => Promise<Subject>>>;

export const subjectNames = Object.keys(starts) as readonly SubjectName[];

/** Starts a store on an empty disk. Resolves when it responds. */
export const startSubject = (name: SubjectName): Promise<Subject> => starts[name]();

/** Starts a host for many groups that stay awake and in memory, with as few heartbeats as that allows. */
export const startWithLongTimeouts = (): Promise<Subject> =>
  startQuorumkv(3, {
    HEARTBEAT_MS: "8000",
    ELECTION_MIN_MS: "120000",
    ELECTION_MAX_MS: "240000",
    SLEEP_AFTER_MS: "0",
  });

/**
 * Starts three replicas in one process and the edge in another, because a deployed edge does not
 * share a thread with them.
 */
export async function startSeparateWorkers(): Promise<Subject> {
  const secret = { REPLICA_SECRET: "known-to-both-of-them" };
  const replicas = await startQuorumkv(3, secret);
  const urls = Object.fromEntries(["1", "2", "3"].map((id) => [id, replicas.origin]));
  const edge = await startQuorumkv(3, { ...secret, REPLICA_URLS: JSON.stringify(urls) });
  return {
    ...edge,
    pids: [...edge.pids, ...replicas.pids],
    stop: async () => {
      await edge.stop();
      await replicas.stop();
    },
  };
}

/** Starts a Worker that returns the same body with these headers for every request. */
export const startConstant = (headers: Readonly<Record<string, string>>): Promise<Subject> =>
  startWorker("bench/peers/constant.ts", "/v1/ns/bench/keys/", {
    HEADERS: JSON.stringify(headers),
  });

/** Starts a plain Durable Object with operations on many keys. */
export const startBulkObject = (): Promise<Subject> =>
  startWorker("bench/peers/bulk-object.ts", "/");

export const startQuorumkv = (
  replicas: number,
  vars: Readonly<Record<string, string>> = {},
): Promise<Subject> =>
  startWorker("src/worker.ts", "/v1/ns/bench/keys/", {
    REPLICAS: String(replicas),
    REGIONS: "local",
    HEARTBEAT_MS: "100",
    ELECTION_MIN_MS: "1000",
    ELECTION_MAX_MS: "2000",
    ...vars,
  });

/** Starts a Worker and its objects in one workerd with its own socket. */
async function startWorker(
  entry: string,
  prefix: string,
  vars: Readonly<Record<string, string>> = {},
): Promise<Subject> {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-bench-"));
  const port = await reservePort();
  const script = await bundleWorker(null, entry);
  const workerd = new Workerd({ folder, port, script, vars });
  await workerd.start();
  return {
    origin: workerd.url,
    style: "path",
    prefix,
    get pids() {
      return [workerd.pid!];
    },
    restart: async () => {
      await workerd.kill();
      await workerd.start();
    },
    stop: async () => {
      await workerd.kill();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
