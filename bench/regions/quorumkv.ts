import { join } from "node:path";
import type { Binding } from "../../src/client/connection.ts";
import { QuorumKV } from "../../src/client/index.ts";
import { deployedTimers } from "../../src/cluster/vars.ts";
import type { Region } from "../../src/base/regions.ts";
import { fromBytes } from "../../src/protocol/codec.ts";
import type { StatusResult } from "../../src/protocol/management.ts";
import { gatewayPrefix, replicaPaths } from "../../src/protocol/replica-call.ts";
import { Random } from "../../src/raft/random.ts";
import { reservePorts } from "../../test/support/clusters/reserved-ports.ts";
import { bundleWorker } from "../../test/support/clusters/worker-bundle.ts";
import { Workerd } from "../../test/support/clusters/workerd.ts";
import type { LiveReplicaStatus } from "../../test/torture/cluster.ts";
import { call } from "../../test/torture/http.ts";
import { FaultyLinks } from "../../test/torture/links.ts";
import { leaderRegion, replicaRegions } from "./network.ts";
import {
  type Client,
  type Store,
  type StoreOptions,
  sampleKey,
  sampleValue,
  setupTimeoutMs,
} from "./store.ts";

const secret = "only-for-this-benchmark";
const ids = replicaRegions.map((_, i) => String(i + 1));
/** More simultaneous creations could stall the processes, so that replica 1 is late and another one leads. */
const createdAtOnce = 3;

/** A client with a binding of its own shares no sequence number with other clients. */
const bindToNewIsolates = (edgeUrl: string): Binding => ({
  fetch(url, init) {
    const headers = new Headers(init?.headers);
    headers.set("Bench-New-Isolate", "1");
    return fetch(url.replace(new URL(url).origin, edgeUrl), { ...init, headers });
  },
});

/** Runs each replica and the edge of each client in a process of workerd, with the proxy of the torture run between them. */
export class QuorumKVStore implements Store {
  readonly name = "quorumkv";
  readonly #options: StoreOptions;
  #replicas: readonly Workerd[] = [];
  #edges: readonly Workerd[] = [];
  #links: FaultyLinks | null = null;

  constructor(options: StoreOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    await this.#startProcesses();
    const { namespaces } = this.#options;
    for (let i = 0; i < namespaces.length; i += createdAtOnce)
      await Promise.all(namespaces.slice(i, i + createdAtOnce).map((name) => this.#create(name)));
  }

  client(index: number, timeoutMs: number, isAlwaysNew = false): Client {
    const { url } = this.#edges[index]!;
    const options = { timeout: `${timeoutMs}ms`, warn: () => {} };
    const kv = new QuorumKV(url, options);
    const clients = new Map(this.#options.namespaces.map((name) => [name, kv.namespace(name)]));
    const clientOf = (namespace: string): QuorumKV =>
      isAlwaysNew
        ? new QuorumKV(bindToNewIsolates(url), { ...options, namespace })
        : clients.get(namespace)!;
    return {
      get: (namespace, key) => clientOf(namespace).get(key),
      put: (namespace, key) => clientOf(namespace).put(key, sampleValue),
      increment: (namespace, key) => clientOf(namespace).increment(key),
      counts: async (namespace, keys) => {
        const values = await clientOf(namespace).get([...keys]);
        return keys.map((key) => Number(values.get(key) ?? 0));
      },
    };
  }

  async terms(): Promise<number> {
    let sum = 0;
    for (const namespace of this.#options.namespaces) {
      const statuses = await Promise.all(ids.map((_, i) => this.#status(namespace, i)));
      sum += Math.max(...statuses.map((status) => status?.term ?? 0));
    }
    return sum;
  }

  killLeader(): void {
    void this.#replicas[0]!.kill();
  }

  freezeLeader(): void {
    this.#replicas[0]!.stop();
  }

  async stop(): Promise<void> {
    this.#links?.close();
    await Promise.all([...this.#replicas, ...this.#edges].map((each) => each.kill()));
  }

  async #startProcesses(): Promise<void> {
    const { folder, network, clientRegions } = this.#options;
    const replicaScript = await bundleWorker(null);
    const edgeScript = await bundleWorker(null, "bench/regions/edge.ts");
    const edgeNames = clientRegions.map((_, i) => `e${i + 1}`);
    const names = [...ids, ...edgeNames];
    const regions = [...replicaRegions, ...clientRegions];
    const regionOf = (name: string): Region => regions[names.indexOf(name)]!;
    const ports = await reservePorts(names.length);
    const targets = new Map(ids.map((id, i) => [id, `http://127.0.0.1:${ports[i]}`]));
    const links = (this.#links = new FaultyLinks(targets, new Random(1)));
    links.travelMs = (from, to) => network.travelMs(regionOf(from), regionOf(to));
    await links.open();
    const create = (name: string, script: string): Workerd =>
      new Workerd({
        folder: join(folder, name),
        port: ports[names.indexOf(name)]!,
        script,
        vars: {
          ...deployedTimers,
          REGIONS: replicaRegions.join(),
          REPLICA_URLS: JSON.stringify(
            Object.fromEntries(ids.map((id) => [id, links.url(name, id)])),
          ),
          REPLICA_SECRET: secret,
          CLIENT_REGION: regionOf(name),
        },
      });
    this.#replicas = ids.map((id) => create(id, replicaScript));
    this.#edges = edgeNames.map((name) => create(name, edgeScript));
    await Promise.all([...this.#replicas, ...this.#edges].map((each) => each.start()));
  }

  /** Creates a namespace by its first write, and makes it known to each edge. */
  async #create(namespace: string): Promise<void> {
    const clients = this.#edges.map((_, i) => this.client(i, setupTimeoutMs));
    await clients[0]!.put(namespace, sampleKey);
    await Promise.all(clients.map((client) => client.put(namespace, sampleKey)));
    const status = await this.#status(namespace, 0);
    if (status?.role !== "leader")
      throw new Error(`${namespace} has no leader in ${leaderRegion}: is the machine overloaded?`);
  }

  /** Asks a replica directly, past the links. Null without a response. */
  async #status(namespace: string, index: number): Promise<LiveReplicaStatus | null> {
    const response = await call({
      method: "GET",
      url: `${this.#replicas[index]!.url}${gatewayPrefix}${namespace}/${ids[index]}${replicaPaths.status}`,
      headers: { Authorization: `Bearer ${secret}` },
      timeoutMs: 1000,
    }).catch(() => null);
    const status = response?.status === 200 ? fromBytes<StatusResult>(response.body) : null;
    return status?.type === "status" ? status : null;
  }
}
