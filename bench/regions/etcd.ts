import type { ChildProcess } from "node:child_process";
import { join } from "node:path";
import { guardRuntime } from "../../src/cluster/runtime-process.ts";
import { type Region, roundTripMs } from "../../src/base/regions.ts";
import { reservePorts } from "../../test/support/clusters/reserved-ports.ts";
import { type MemberUrls, killMember, leaderOf, spawnMembers, statusOf } from "../peers/etcd.ts";
import { leaderRegion, replicaRegions } from "./network.ts";
import {
  type Client,
  type Store,
  type StoreOptions,
  sampleKey,
  sampleValue,
  setupTimeoutMs,
} from "./store.ts";
import { openTcpLink } from "./tcp-link.ts";

/** A heartbeat of the longest round trip, and ten of them for an election. Pre-vote is off by default before etcd 3.5. */
const flags = ["--heartbeat-interval=150", "--election-timeout=1500", "--pre-vote=true"];

/** Runs a member of etcd in each region. A namespace is a prefix of keys, and an increment is a put, which increments the key's version. */
export class EtcdStore implements Store {
  readonly name = "etcd";
  readonly #options: StoreOptions;
  #urls: readonly MemberUrls[] = [];
  /** For each client, the URLs of its links to the members, nearest first. */
  readonly #endpoints: string[][] = [];
  #members: readonly ChildProcess[] = [];

  constructor(options: StoreOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { folder, namespaces } = this.#options;
    await this.#openLinks();
    this.#members = spawnMembers(join(folder, "etcd"), this.#urls, flags);
    for (const { pid } of this.#members) guardRuntime(pid!);
    await this.#moveLeader();
    const client = this.client(0, setupTimeoutMs);
    await Promise.all(namespaces.map((namespace) => client.put(namespace, sampleKey)));
  }

  /** The client retries nothing, since etcd could apply a write twice. After a failure, it changes to the next member. */
  client(index: number, timeoutMs: number): Client {
    const endpoints = this.#endpoints[index]!;
    let current = 0;
    const send = async <Result>(path: string, body: object): Promise<Result> => {
      const used = current;
      try {
        return await post<Result>(endpoints[used]! + path, body, timeoutMs);
      } catch (error) {
        if (current === used) current = (used + 1) % endpoints.length;
        throw error;
      }
    };
    const put = (namespace: string, key: string): Promise<unknown> =>
      send("/v3/kv/put", { key: btoa(`${namespace}/${key}`), value: btoa(sampleValue) });
    return {
      get: (namespace, key) => send("/v3/kv/range", { key: btoa(`${namespace}/${key}`) }),
      put,
      increment: put,
      counts: async (namespace, keys) => {
        // "0" follows "/", so this range is the namespace.
        const range = { key: btoa(`${namespace}/`), range_end: btoa(`${namespace}0`) };
        const { kvs } = await send<{ kvs: { key: string; version: string }[] }>(
          "/v3/kv/range",
          range,
        );
        const versions = new Map(kvs.map(({ key, version }) => [atob(key), Number(version)]));
        return keys.map((key) => versions.get(`${namespace}/${key}`) ?? 0);
      },
    };
  }

  async terms(): Promise<number> {
    const statuses = await Promise.all(this.#urls.map(({ client }) => statusOf(client)));
    return Math.max(...statuses.map((status) => Number(status?.raftTerm ?? 0)));
  }

  killLeader(): void {
    this.#members[0]!.kill("SIGKILL");
  }

  freezeLeader(): void {
    this.#members[0]!.kill("SIGSTOP");
  }

  async stop(): Promise<void> {
    await Promise.all(this.#members.map(killMember));
  }

  async #openLinks(): Promise<void> {
    const { network, clientRegions } = this.#options;
    const ports = await reservePorts(2 * replicaRegions.length);
    const members = replicaRegions.map((region, i) => ({ region, port: () => ports[2 * i]! }));
    const peers = replicaRegions.map((region, i) => ({ region, port: () => ports[2 * i + 1]! }));
    const peerLinks = await Promise.all(
      peers.map((to) => openTcpLink(network, to, (chunk) => this.#senderOf(chunk))),
    );
    for (const from of clientRegions) {
      const nearest = members.toSorted(
        (a, b) => roundTripMs(from, a.region) - roundTripMs(from, b.region),
      );
      this.#endpoints.push(
        await Promise.all(nearest.map((to) => openTcpLink(network, to, () => from))),
      );
    }
    this.#urls = peerLinks.map((advertisedPeer, i) => ({
      client: `http://127.0.0.1:${members[i]!.port()}`,
      peer: `http://127.0.0.1:${peers[i]!.port()}`,
      advertisedPeer,
    }));
  }

  /** All members call the same URL of a peer, but each request for Raft messages names its sender in a header. */
  #senderOf(chunk: Buffer): Region | undefined {
    const url = /\r\nX-PeerURLs: (\S+)\r\n/i.exec(chunk.toString("latin1"))?.[1];
    return replicaRegions[this.#urls.findIndex(({ advertisedPeer }) => advertisedPeer === url)];
  }

  async #moveLeader(): Promise<void> {
    const urls = this.#urls.map(({ client }) => client);
    const leader = await leaderOf(urls);
    if (leader === urls[0]) return;
    // The member responds once it has joined the cluster.
    const { header } = await post<{ header: { member_id: string } }>(
      `${urls[0]}/v3/maintenance/status`,
      {},
      setupTimeoutMs,
    );
    await post(
      `${leader}/v3/maintenance/transfer-leadership`,
      { targetID: header.member_id },
      setupTimeoutMs,
    );
    if ((await leaderOf(urls)) !== urls[0])
      throw new Error(`etcd has no leader in ${leaderRegion}`);
  }
}

async function post<Result>(url: string, body: object, timeoutMs: number): Promise<Result> {
  const signal = AbortSignal.timeout(timeoutMs);
  const response = await fetch(url, { method: "POST", body: JSON.stringify(body), signal });
  const text = await response.text();
  if (!response.ok) throw new Error(`etcd responds with ${response.status}: ${text}`);
  return JSON.parse(text) as Result;
}
