import { createRootToken } from "../deploy/root-token.ts";
import type { AccessVars } from "../protocol/secrets.ts";
import { locationHints } from "../protocol/settings.ts";
import { describeCluster } from "./greeting.ts";
import { type Cluster, type ClusterStatus, startCluster } from "./start.ts";
import { normalizeHost } from "./worker/browser-hosts.ts";
import { authorize, type RegionHint, rootTokenOf } from "./vars.ts";

/** The options of `npm start` and `quorumkv dev`, as they were typed. */
export interface TypedOptions {
  readonly replicas?: string | undefined;
  readonly regions?: string | undefined;
  readonly port?: string | undefined;
  readonly state?: string | undefined;
  readonly fresh?: boolean | undefined;
  readonly auth?: boolean | undefined;
  readonly allowHost?: readonly string[] | undefined;
}

export interface ForegroundOptions {
  readonly replicas: number;
  readonly regions: readonly RegionHint[];
  readonly port: number;
  readonly state: string;
  readonly fresh: boolean;
  readonly auth: boolean;
  readonly allowedHosts: readonly string[];
}

/** @throws Error that describes an invalid option. */
export function checkOptions(typed: TypedOptions): ForegroundOptions {
  const { state = ".quorumkv", fresh = false, auth = false } = typed;
  if (state.trim() === "") throw new Error("--state must name a directory, and is empty");
  const regions = typed.regions?.split(",").map(asRegion) ?? [];
  const replicas = typed.replicas ?? String(regions.length || 3);
  if (!/^[1357]$/.test(replicas)) {
    throw new Error(`--replicas must be 1, 3, 5 or 7, not ${replicas || "empty"}`);
  }
  const port = typed.port ?? "8787";
  if (!/^\d+$/.test(port) || Number(port) > 65535) {
    throw new Error(`--port must be a number from 0 to 65535, not ${port || "empty"}`);
  }
  const allowedHosts = (typed.allowHost ?? []).flatMap((list) => list.split(",").map(checkHost));
  return {
    replicas: Number(replicas),
    regions,
    port: Number(port),
    state,
    fresh,
    auth,
    allowedHosts,
  };
}

function checkHost(typed: string): string {
  const name = typed.trim();
  if (normalizeHost(name) !== null) return name;
  throw new Error(
    `--allow-host must be a host name like kv.example, without a port, not "${name}"`,
  );
}

function asRegion(name: string): RegionHint {
  const region = locationHints.find((hint) => hint === name);
  if (region !== undefined) return region;
  throw new Error(
    `--regions has ${name || "an empty name"}; valid regions are ${locationHints.join(", ")}`,
  );
}

/** Returns the secrets of a cluster with access control: those of the environment, or a new token. */
function readSecrets(): AccessVars {
  const { KV_ROOT_TOKEN = createRootToken(), KV_TOKEN_KEYS } = process.env;
  return { KV_ROOT_TOKEN, ...(KV_TOKEN_KEYS === undefined ? {} : { KV_TOKEN_KEYS }) };
}

/**
 * Wakes the namespace `default`, or creates it, so that its replicas can be shown. Revokes a lease
 * that does not exist: that changes nothing, but the result has to be stored.
 *
 * @param attempts more than one, since a busy machine can need longer for a first write than the store waits.
 */
export async function warmUp(
  cluster: Cluster,
  token: string | null,
  attempts = 4,
): Promise<ClusterStatus> {
  const response = await fetch(`${cluster.url}/v1/ns/default/leases/none`, {
    method: "DELETE",
    headers: { "Idempotency-Key": "npm start", ...authorize(token) },
  });
  const text = await response.text();
  // An existing namespace can be shown although it cannot store anything.
  return cluster.status().catch((cause: unknown) => {
    if (response.status < 500) throw cause;
    if (attempts > 1) return warmUp(cluster, token, attempts - 1);
    const { detail } = JSON.parse(text) as { readonly detail: string };
    const message = `the cluster cannot store data (${detail}): the lines above may name the reason, such as a full disk`;
    throw new Error(message, { cause });
  });
}

/** Calls `stop` at the first Ctrl-C; a second one exits at once. */
export function onInterrupt(stop: () => void): void {
  let isStopping = false;
  const interrupt = (): void => {
    if (isStopping) process.exit(130);
    isStopping = true;
    stop();
  };
  for (const signal of ["SIGINT", "SIGTERM"]) {
    // Miniflare's handler would exit before the directory is released.
    process.removeAllListeners(signal);
    process.on(signal, interrupt);
  }
}

/** Starts a cluster that runs until this process gets a signal, and describes it on standard output. */
export async function runInForeground(options: ForegroundOptions): Promise<void> {
  const startedMs = performance.now();
  const { auth, ...clusterOptions } = options;
  const onLog = (line: string): void => void process.stderr.write(`${line}\n`);
  const { BATCHERS } = process.env;
  const vars = { ...(auth ? readSecrets() : {}), ...(BATCHERS ? { BATCHERS } : {}) };
  const token = rootTokenOf(vars);
  const cluster = await startCluster({ ...clusterOptions, backups: true, vars, onLog });
  onInterrupt(() => {
    cluster.stop().then(
      () => process.exit(0),
      () => process.exit(1),
    );
  });
  const status = await warmUp(cluster, token);
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  const { url } = cluster;
  const isTokenOfEnvironment = process.env["KV_ROOT_TOKEN"] !== undefined;
  process.stdout.write(
    describeCluster({
      url,
      status,
      state: options.state,
      regions: options.regions,
      token,
      isTokenOfEnvironment,
      seconds,
    }),
  );
}
