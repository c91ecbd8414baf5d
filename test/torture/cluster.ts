import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { StatusResult } from "../../src/protocol/management.ts";
import { replicaPaths } from "../../src/protocol/replica-call.ts";
import { fromBytes } from "../../src/protocol/codec.ts";
import { Random } from "../../src/raft/random.ts";
import type { Mutant } from "../mutants/mutant.ts";
import { reservePorts } from "../support/clusters/reserved-ports.ts";
import { call } from "./http.ts";
import { FaultyLinks } from "./links.ts";
import { diskFolder } from "../support/clusters/memory-disk.ts";
import { Workerd } from "../support/clusters/workerd.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

export const namespace = "torture";
const secret = "only-for-this-torture";
/**
 * The log is compacted every few hundred puts, so that a replica that was away needs a snapshot.
 */
const logBytes = "30000";
/** Longer than in other local clusters, since processes that share two cores stall now and then. */
export const electionMinMs = 400;
const timers = {
  HEARTBEAT_MS: "100",
  ELECTION_MIN_MS: String(electionMinMs),
  ELECTION_MAX_MS: "800",
};
/** After this time without requests, a group becomes quiescent. */
const sleepAfterMs = 200;
/** The last one only has clients that read: a write would show a deposed leader that it is alone. */
const edgeCount = 3;
const createMs = 30_000;

/** The edges that send requests through batchers: all, only the second of the writers' edges, or none. */
export const batcherModes = ["on", "mixed", "off"] as const;

export type BatcherMode = (typeof batcherModes)[number];

export type LiveReplicaStatus = StatusResult & { type: "status" };

/**
 * Runs each founding replica in a workerd process of its own and three edges in three more, with faulty
 * links between them. Later replicas share these processes in turn: with three, replica 4 runs in
 * the process of replica 1. Batchers run in the process of their edge.
 */
export class TortureCluster {
  /** The processes by the founding replica of each. */
  readonly replicas: ReadonlyMap<string, Workerd>;
  readonly edges: ReadonlyMap<string, Workerd>;
  /** The names of the edges that use batchers. */
  readonly batcherEdges: readonly string[];
  readonly links: FaultyLinks;
  readonly #folder: string;
  /** All replicas that a status has named. */
  readonly #known = new Set<string>();

  private constructor(
    folder: string,
    links: FaultyLinks,
    replicas: ReadonlyMap<string, Workerd>,
    edges: ReadonlyMap<string, Workerd>,
    batcherEdges: readonly string[],
  ) {
    this.#folder = folder;
    this.links = links;
    this.replicas = replicas;
    this.edges = edges;
    this.batcherEdges = batcherEdges;
    for (const id of replicas.keys()) this.#known.add(id);
  }

  /**
   * Starts all processes on empty disks. Resolves when all of them respond.
   *
   * @param spares how many replicas may be added later: the settings must name a URL for each from
   * the start. The bootstrap replica of a group asks them all whether there is one, so they cost time.
   */
  static async start(
    size: number,
    spares: number,
    seed: number,
    mutant: Mutant | null,
    batchers: BatcherMode,
  ): Promise<TortureCluster> {
    const folder = mkdtempSync(join(diskFolder(), "quorumkv-torture-"));
    const ids = Array.from({ length: size }, (_, i) => String(i + 1));
    const edgeNames = Array.from({ length: edgeCount }, (_, i) => `e${i + 1}`);
    const batcherEdges: readonly string[] = { on: edgeNames, mixed: [edgeNames[1]!], off: [] }[
      batchers
    ];
    const script = await bundleWorker(mutant);
    // Only the development Worker can kill and pause its batchers while its edge keeps running.
    const scriptWithFaults =
      batchers === "off" ? script : await bundleWorker(mutant, "src/package/dev-worker.ts");
    const ports = await reservePorts(size + edgeCount);
    const all = Array.from({ length: size + spares }, (_, i) => String(i + 1));
    const homeOf = (id: string): string => ids[(Number(id) - 1) % size]!;
    const urlOf = (id: string): string => `http://127.0.0.1:${ports[ids.indexOf(homeOf(id))]}`;
    const targets = new Map(all.map((id) => [id, urlOf(id)]));
    const links = new FaultyLinks(targets, new Random(seed), homeOf);
    await links.open();
    const process = (name: string, port: number): Workerd =>
      new Workerd({
        folder: join(folder, name),
        port,
        script: batcherEdges.includes(name) ? scriptWithFaults : script,
        vars: {
          ...timers,
          BATCHERS: batcherEdges.includes(name) ? "on" : "off",
          SLEEP_AFTER_MS: String(sleepAfterMs),
          LOG_BYTES: logBytes,
          REPLICAS: String(size),
          REGIONS: "local",
          REPLICA_URLS: JSON.stringify(
            Object.fromEntries(all.map((id) => [id, links.url(name, id)])),
          ),
          REPLICA_SECRET: secret,
        },
      });
    const replicas = new Map(ids.map((id, i) => [id, process(id, ports[i]!)]));
    const edges = new Map(edgeNames.map((name, i) => [name, process(name, ports[size + i]!)]));
    await Promise.all([...replicas.values(), ...edges.values()].map((each) => each.start()));
    return new TortureCluster(folder, links, replicas, edges, batcherEdges);
  }

  /** Creates a namespace, so that no client has to wait for it. */
  async createNamespace(name = namespace): Promise<void> {
    const [edge] = this.edges.values();
    const url = `${edge!.url}/v1/ns/${name}?timeout=5s`;
    const endMs = Date.now() + createMs;
    for (;;) {
      const answer = await call({ method: "PUT", url, timeoutMs: 6000 }).catch(() => null);
      if (answer !== null && answer.status < 300) return;
      if (Date.now() < endMs) continue;
      throw new Error(`the namespace was not created: ${answer?.body.toString() ?? "no response"}`);
    }
  }

  /** The founding replicas, which name the processes. */
  get ids(): string[] {
    return [...this.replicas.keys()];
  }

  /** The edge whose clients only read. */
  get readersEdge(): string {
    return [...this.edges.keys()].at(-1)!;
  }

  /** The process that runs a replica. */
  homeOf(id: string): string {
    return this.ids[(Number(id) - 1) % this.ids.length]!;
  }

  /** The status that a replica reports, past all links; null without a response. */
  async status(id: string, name = namespace): Promise<StatusResult | null> {
    const { url } = this.replicas.get(this.homeOf(id))!;
    try {
      const { status, body } = await call({
        method: "GET",
        url: `${url}/_replica/${name}/${id}${replicaPaths.status}`,
        headers: { Authorization: `Bearer ${secret}` },
        timeoutMs: 300,
      });
      return status === 200 ? fromBytes<StatusResult>(body) : null;
    } catch {
      return null;
    }
  }

  /** The status of each member, by the newest known configuration. */
  async statuses(): Promise<(LiveReplicaStatus | null)[]> {
    for (;;) {
      const asked = [...this.#known];
      const results = await Promise.all(asked.map((id) => this.status(id)));
      for (const result of results) {
        if (result === null || result.type === "uninitialised") continue;
        for (const { id } of result.members) this.#known.add(id);
      }
      if (this.#known.size > asked.length) continue;
      const statuses = results.map((result) => (result?.type === "status" ? result : null));
      const newest = statuses.reduce((a, b) =>
        (b?.membersIndex ?? -1) > (a?.membersIndex ?? -1) ? b : a,
      );
      const members = newest?.members.map(({ id }) => id) ?? this.ids;
      return members.map((id) => statuses[asked.indexOf(id)] ?? null);
    }
  }

  /** The leader of the newest term, if a replica reports to be one. */
  async leader(): Promise<LiveReplicaStatus | null> {
    const leading = (await this.statuses()).filter((status) => status?.role === "leader");
    return leading.sort((a, b) => b!.term - a!.term)[0] ?? null;
  }

  /** Ends all faults and restarts all processes that do not run. */
  async heal(): Promise<void> {
    this.links.heal();
    for (const each of this.#processes) {
      each.resume();
      if (!each.isRunning) await each.start();
    }
  }

  async stop(): Promise<void> {
    this.links.close();
    await Promise.all(this.#processes.map((each) => each.kill()));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** The last console output of each process. */
  get logs(): string {
    return [...this.replicas, ...this.edges]
      .filter(([, { log }]) => log !== "")
      .map(([name, { log }]) => `--- ${name}\n${log}`)
      .join("\n");
  }

  get #processes(): Workerd[] {
    return [...this.replicas.values(), ...this.edges.values()];
  }
}
