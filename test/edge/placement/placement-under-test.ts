import { Deadline } from "../../../src/base/deadline.ts";
import { ExpectedError } from "../../../src/protocol/error-log.ts";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import {
  type PlacementMode,
  registerExisting,
  updateEntry,
} from "../../../src/edge/namespaces/registry/entries.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import type {
  MembershipChangeRequest,
  MembershipChangeResult,
  MemberStatus,
  StatusResult,
} from "../../../src/protocol/management.ts";
import type { CountsByRegion, ReplicaMetrics } from "../../../src/protocol/metrics.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { FakeGroup, statusOf } from "../../support/edge/fake-group.ts";
import { RealStore } from "../../support/edge/real-store.ts";
import { app } from "../edge-under-test.ts";
import { Group } from "../../../src/routing/group.ts";

let count = 0;

/** A namespace whose replicas change members and leader as requested, and an edge with a registry. */
export class PlacementUnderTest {
  readonly group = new FakeGroup(`placed-${count++}`);
  members: readonly MemberStatus[] = ["wnam", "enam", "weur"].map((region, i) => ({
    id: String(i + 1),
    region,
    role: "voter",
    replaces: null,
  }));
  leader = "1";
  nextId = 4;
  /** By the replica that has counted them; undefined for one that has sent no counts. */
  readonly clients = new Map<string, CountsByRegion | undefined>();
  storageBytes = 1000;
  /** True while all replicas are evicted from memory, so that none knows its role. A status request wakes them. */
  isAsleep = false;
  /** Replicas that do not respond. New ones get no vote either. */
  readonly silent = new Set<string>();
  /** The changes that have begun, such as `+4 in oc for 2`. */
  readonly changes: string[] = [];
  readonly #registry = new RealStore(systemNamespace);
  #term = 1;
  #index = 7;
  readonly #env: EdgeBindings;

  constructor() {
    const { group } = this;
    const env = group.env(3, "wnam,enam,weur");
    const objects = env.REPLICA as object as RealStore["env"]["REPLICA"];
    const get = (name: string) =>
      (name.startsWith(`${systemNamespace}/`) ? this.#registry.env.REPLICA : objects).get(name);
    const REPLICA = { idFromName: (name: string) => name, get };
    this.#env = { ...env, REPLICA: REPLICA as object as DurableObjectNamespace };
    group.choose = (id) => (id === this.leader ? "leads" : `follows ${this.leader}`);
    group.respond = (id, path, { body }) => this.#respond(id, path, body as Uint8Array);
    group.change = (_, change, index) => this.#change(change, index);
    group.transfer = (_, to) => {
      this.#lead(to);
      return { type: "started" };
    };
  }

  /** Lets the leader count requests of clients in this region. */
  count(region: string, writes: number): void {
    this.clients.set(this.leader, [[region, [writes, 0, 0]]]);
  }

  /** The regions of the voters, that of the leader first. */
  get regions(): string {
    const voters = this.members.filter(({ role }) => role === "voter");
    const first = voters.find(({ id }) => id === this.leader)!;
    return [first, ...voters.filter((each) => each !== first)].map(({ region }) => region).join();
  }

  optimize(query = ""): Promise<Response> {
    return this.fetch("POST", `/cluster/optimize${query}`);
  }

  /** Sends a request, and waits for the work that continues after its response. */
  async fetch(method: string, path: string, vars: Partial<EdgeBindings> = {}): Promise<Response> {
    const url = `http://localhost/v1/ns/${this.group.namespace}${path}`;
    const later: Promise<unknown>[] = [];
    const context = { waitUntil: (work: Promise<unknown>) => void later.push(work) };
    const response = await app.fetch(
      new Request(url, { method }),
      { ...this.#env, ...vars },
      context as unknown as ExecutionContext,
    );
    // Work can begin other work.
    for (const work of later) await work;
    return response;
  }

  /** Sends a request of a client, at whose response a replica asks for a review. */
  async review(): Promise<void> {
    this.group.isPlacementDue = true;
    await this.fetch("GET", "/keys/a");
  }

  async setMode(placement: PlacementMode): Promise<void> {
    const registry = Group.open(this.#env, systemNamespace);
    await registerExisting(registry, this.group.namespace, new Deadline(1000));
    await updateEntry(registry, this.group.namespace, { placement }, new Deadline(1000));
  }

  async readMode(): Promise<unknown> {
    const { placement } = await (await this.fetch("GET", "")).json<{ placement: unknown }>();
    return placement;
  }

  #respond(id: string, path: string, body: Uint8Array): Response | null {
    if (this.silent.has(id)) throw new ExpectedError(`replica ${id} does not respond`);
    if (path === replicaPaths.status || path === replicaPaths.checkLeader) {
      this.isAsleep = false;
      return new Response(toBytes(this.#status(id)));
    }
    if (path !== replicaPaths.client || fromBytes<ClientBatch>(body).describe !== true) return null;
    const clients = this.clients.has(id) ? this.clients.get(id) : [];
    const counts = clients === undefined ? {} : { clients };
    const metrics = { isAsleep: this.isAsleep, ...counts } as ReplicaMetrics;
    const description = { status: this.#status(id), metrics };
    return new Response(toBytes({ version: 2, results: [], description }));
  }

  #status(id: string): StatusResult {
    const role = id === this.leader && !this.isAsleep ? "leader" : "follower";
    const [term, membersIndex] = [this.#term, this.#index];
    return {
      ...statusOf(id, role, this.leader),
      term,
      vote: this.leader,
      members: this.members,
      membersIndex,
      commitIndex: membersIndex,
      nextId: String(this.nextId),
      storageBytes: this.storageBytes,
    };
  }

  #lead(id: string): void {
    this.leader = id;
    this.#term++;
  }

  #change(
    change: MembershipChangeRequest["change"],
    index: number | undefined,
  ): MembershipChangeResult {
    if (index !== this.#index) return { type: "refused", reason: "members_changed" };
    this.#index++;
    if (change.type === "remove") {
      this.changes.push(`-${change.id}`);
      this.members = this.members.filter(({ id }) => id !== change.id);
      return { type: "begun", id: change.id };
    }
    const { region, replaces } = change;
    const id = String(this.nextId++);
    this.changes.push(`+${id} in ${region} for ${replaces}`);
    if (this.silent.has(id)) {
      this.members = [...this.members, { id, region, role: "learner", replaces }];
    } else {
      const others = this.members.filter((member) => member.id !== replaces);
      this.members = [...others, { id, region, role: "voter", replaces: null }];
      if (this.leader === replaces) this.#lead(others[0]!.id);
    }
    return { type: "begun", id };
  }
}
