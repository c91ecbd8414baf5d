import type { Miniflare, MiniflareOptions } from "miniflare";
import type { ClusterStatus as StatusOfCluster } from "../protocol/cluster-status.ts";
import type { SettingsVars } from "../protocol/settings.ts";
import type { ClusterCounts } from "./worker/counts.ts";
import { killReason } from "./worker/faults.ts";
import { FaultClient, type FaultMethods } from "./fault-client.ts";
import { checkNodeVersion } from "./node-version.ts";
import { loadLocalWorker } from "./program.ts";
import { type ProxyProcess, startProxy } from "./proxy-process.ts";
import { findRuntime, guardRuntime } from "./runtime-process.ts";
import { checkRuntimeVersion, compatibilityDate } from "./runtime-version.ts";
import { openStateFolder, type StateFolder } from "./state.ts";
import { authorize, localVars, type RegionHint, rootTokenOf } from "./vars.ts";

export type { ClusterReplica, ClusterWarning, RoundTrip } from "../protocol/cluster-status.ts";
export type { ReplicaLoad } from "../protocol/load.ts";
export type { UsageCounts } from "../protocol/management.ts";
export type { ClusterCounts } from "./worker/counts.ts";

export interface ClusterOptions {
  /**
   * Replicas of each namespace: 1, 3, 5 or 7. By default one in each region, or 3 without regions.
   */
  readonly replicas?: number;
  /**
   * The regions of replicas 1, 2, 3 … of a new namespace, in turn. With regions, calls take the
   * time that they take between them, and timers are those of a deployed Worker. Clients are in the
   * first region, or in that of the header `Local-Region`.
   */
  readonly regions?: readonly RegionHint[];
  /** The port on 127.0.0.1; 0, the default, takes a free one. */
  readonly port?: number;
  /** A directory for the data. Without one, `stop` deletes the data. */
  readonly state?: string;
  /** Deletes the data of an earlier cluster in the directory, and nothing else there. */
  readonly fresh?: boolean;
  /**
   * The host names under which browsers may use the cluster, besides those of this machine. Left out, they may
   * use any: then a web page can read the data if its own host name leads to this machine.
   */
  readonly allowedHosts?: readonly string[];
  /** Adds an R2 bucket for backups, in the same directory. */
  readonly backups?: boolean;
  /** Overrides of the Worker's variables, such as shorter timers, and its secrets. */
  readonly vars?: Partial<SettingsVars>;
  /** Receives the Worker's console output, one line at a time. */
  readonly onLog?: (line: string) => void;
}

/** The response of `GET /v1/ns/{ns}/cluster`; see docs/reference/administration.md. */
export interface ClusterStatus extends StatusOfCluster {
  readonly term: number;
}

/** A running local cluster. */
export interface Cluster extends FaultMethods {
  /** Without a slash at the end. */
  readonly url: string;
  readonly replicas: number;
  /** Returns the leader and the state of each replica of a namespace, by default of `default`. */
  status(namespace?: string): Promise<ClusterStatus>;
  /** The billed operations of all replicas. This call adds none. */
  counts(): Promise<ClusterCounts>;
  /** Stops the cluster, and resolves when its process has exited. */
  stop(): Promise<void>;
}

/**
 * Starts a cluster on workerd, in a child process. Resolves when it accepts requests.
 *
 * @throws Error if an option is invalid, the port is taken, Node.js or the installed runtime is too old, or
 * the directory is in use or holds a cluster with another number of replicas.
 */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  checkNotInWorker();
  checkNodeVersion();
  checkRuntimeVersion();
  const { regions = [], allowedHosts } = options;
  const replicas = options.replicas ?? (regions.length || 3);
  const vars = {
    ...localVars(replicas, regions),
    ...(allowedHosts === undefined ? {} : { ALLOWED_HOSTS: allowedHosts.join() }),
    ...options.vars,
  };
  const token = rootTokenOf(vars);
  let state: StateFolder | null = null;
  let proxy: ProxyProcess | null = null;
  let miniflare: Miniflare | null = null;
  const stop = async (): Promise<void> => {
    try {
      // Fails if the runtime could not start.
      await miniflare?.dispose();
    } finally {
      proxy?.stop();
      await state?.release();
    }
  };
  try {
    const worker = loadLocalWorker();
    proxy = await startProxy(options.port ?? 0);
    // If the port is taken, `fresh` deletes nothing.
    state = await openStateFolder(options.state, replicas, options.fresh ?? false);
    miniflare = await createMiniflare(await worker, options, vars, state.folder);
    proxy.forwardTo(Number((await miniflare.unsafeGetDirectURL()).port));
    const runtime = findRuntime();
    if (runtime !== null) guardRuntime(runtime);
    await state.recordOwner(runtime);
    return new MiniflareCluster(proxy.url, replicas, token, stop);
  } catch (error) {
    await stop().catch(() => {});
    throw state !== null && isDiskFull(error) ? diskFull(state.folder, error) : error;
  }
}

/** Cloudflare's plugin for vitest runs tests inside workerd, which cannot start processes. */
function checkNotInWorker(): void {
  const { navigator } = globalThis as { readonly navigator?: { readonly userAgent: string } };
  if (navigator?.userAgent !== "Cloudflare-Workers") return;
  throw new Error(
    "startCluster needs Node.js, and this code runs in workerd, as tests with @cloudflare/vitest-plugin do: " +
      'use the store of the Worker there, new QuorumKV(exports.Store({ props: { namespace: "default" } })), ' +
      'with faultsOf(exports.Store) of "quorumkv/faults", ' +
      "or run this test without the plugin (docs/guides/add-to-a-worker.md#tests)",
  );
}

/** The runtime reports only what SQLite says, among other text. */
const isDiskFull = (error: unknown): boolean =>
  /ENOSPC|SQLITE_FULL|SQLITE_IOERR_SHMSIZE/.test(String(error));

const diskFull = (folder: string, cause: unknown): Error =>
  new Error(
    `the disk with ${folder} is full: free some space, or choose another directory (--state)`,
    {
      cause,
    },
  );

class MiniflareCluster extends FaultClient implements Cluster {
  readonly url: string;
  readonly replicas: number;
  readonly stop: () => Promise<void>;
  /** A root token; null if the cluster is open. */
  readonly #token: string | null;

  constructor(url: string, replicas: number, token: string | null, stop: () => Promise<void>) {
    super((path, body) => sendFault(url, path, body));
    this.url = url;
    this.replicas = replicas;
    this.#token = token;
    this.stop = stop;
  }

  async status(namespace = "default"): Promise<ClusterStatus> {
    const response = await fetch(`${this.url}/v1/ns/${namespace}/cluster`, {
      headers: authorize(this.#token),
    });
    if (!response.ok) throw new Error(`status: ${response.status} ${await response.text()}`);
    return (await response.json()) as ClusterStatus;
  }

  async counts(): Promise<ClusterCounts> {
    const response = await fetch(`${this.url}/_local/counts`);
    if (!response.ok) throw new Error(`counts: ${response.status} ${await response.text()}`);
    return (await response.json()) as ClusterCounts;
  }
}

async function sendFault(url: string, path: string, body?: object): Promise<object> {
  const response = await fetch(`${url}/_local/${path}`, {
    method: "POST",
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${path}: ${response.status} ${text}`);
  return JSON.parse(text) as object;
}

/** One bucket for all bindings: nothing leaves this machine. */
const localBuckets = {
  BACKUPS: "backups",
  BACKUPS_EU: "backups",
  BACKUPS_FEDRAMP: "backups",
  BACKUPS_FEDRAMP_HIGH: "backups",
  BACKUPS_US: "backups",
};

async function createMiniflare(
  worker: string,
  { backups = false, onLog }: ClusterOptions,
  vars: SettingsVars,
  folder: string,
): Promise<Miniflare> {
  // Imported after the check of its version: an older one lacks exports, and so fails to import.
  const { convertV4MiniflareOptions, Miniflare } = await import("miniflare");
  const options: MiniflareOptions = convertV4MiniflareOptions({
    name: "quorumkv",
    modules: [{ type: "ESModule", path: "worker.mjs", contents: worker }],
    compatibilityDate,
    compatibilityFlags: ["enable_request_signal", "global_fetch_strictly_public"],
    bindings: { ...vars },
    durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
    // Without a bucket the cluster starts faster.
    r2Buckets: backups ? localBuckets : {},
    resourcePersistencePath: folder,
    // Miniflare's own port compresses responses in spite of no-transform, and halves the throughput.
    unsafeDirectSockets: [{ host: "127.0.0.1", port: 0 }],
    host: "127.0.0.1",
    port: 0,
    // Otherwise miniflare fetches a description of this machine's location from the internet.
    cf: false,
    handleStructuredLogs: ({ level, message }) => {
      if (!isKillMessage(message)) onLog?.(`${level}: ${message}`);
    },
  });
  return new Miniflare(options);
}

/** Killing a replica on purpose makes the runtime log an error, which is left out. */
const isKillMessage = (message: string): boolean => message.includes(`jsg.Error: ${killReason}`);
