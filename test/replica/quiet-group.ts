import { env } from "cloudflare:workers";
import { vi } from "vitest";
import { Deadline } from "../../src/base/deadline.ts";
import { fetchNamespaceState } from "../../src/edge/metrics/fetch-state.ts";
import { sendWithEarlyResult } from "../../src/routing/attempts/early-result.ts";
import { ConfirmedRead } from "../../src/routing/attempts/confirmed-read.ts";
import { execute } from "../../src/routing/execute.ts";
import { ReplicaGroupClient } from "../../src/routing/calls/client.ts";
import type { ClientCommand, PutCommand } from "../../src/kv/command.ts";
import type {
  ClientBatchResult,
  ClientRequest,
  ReadRequest,
  StateRead,
} from "../../src/protocol/client.ts";
import type { UsageCounts } from "../../src/protocol/management.ts";
import type { SettingsVars } from "../../src/protocol/settings.ts";
import { nextMarkedTime } from "../../src/replica/object/alarm-times.ts";
import { addUsage, createUsageCounts } from "../../src/replica/object/metering.ts";
import { evict } from "./evict.ts";
import { GroupUnderTest } from "./group-under-test.ts";
import { Group } from "../../src/routing/group.ts";

const firstLeader = { replica: "1", region: "local", role: "leader", term: 1, epoch: 1 };

/** Far enough in the future that no alarm fires by itself during a test. */
const aheadMs = 24 * 3_600_000;

/** A replica has an alarm after this time while it compacts. */
const compactionWatchdogMs = 10_000;

/** Timeouts pass in real time, and none may expire. */
const timeoutMs = 60_000;

const names = Object.keys(createUsageCounts()) as (keyof UsageCounts)[];

/**
 * A group of real replicas in simulated time: everything they do is caused by the test, and is the
 * same in every run. Replica 1 leads.
 */
export class QuietGroup extends GroupUnderTest {
  /** Requests between replicas without a response. */
  #openRequests = 0;

  /** @param vars settings that replace those of all tests. */
  static async found(vars: Partial<SettingsVars>): Promise<QuietGroup> {
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + aheadMs });
    vi.spyOn(crypto, "getRandomValues").mockImplementation(seed);
    Object.assign(env, vars);
    const group = new QuietGroup();
    // The alarms of slow tasks are rounded to marked times, so each run begins at the same distance from one.
    vi.setSystemTime(nextMarkedTime(group.namespace, Date.now() + 1) - 1);
    await group.#watchCalls();
    await group.found();
    await group.wake();
    return group;
  }

  /** Wakes the group, and sends a read, so that replica 1 is elected if there is no leader. */
  async wake(): Promise<void> {
    await this.status("1", true);
    // The leader repeats some fields until a follower has responded, so the read must not race with those responses.
    await this.#settle();
    await this.ask("1", [{ type: "get", key: "", metadataOnly: true }]);
    await this.#settle();
  }

  /**
   * Sends a batch to a replica, and waits until the group is idle again.
   */
  async send(id: string, batch: readonly ClientRequest[]): Promise<void> {
    checkResults(await this.ask(id, batch));
    await this.#settle();
  }

  /** Reads as an edge that knows no leader. */
  async readAtMembers(draft: ReadRequest): Promise<void> {
    const edge = new ReplicaGroupClient(env, this.namespace);
    edge.known.leader.forget("1");
    await execute(edge, draft, { deadline: new Deadline(timeoutMs) });
    await this.#settle();
  }

  /**
   * Writes as an edge does, which also warms up the followers after a pause.
   *
   * @param knows "floor" if the edge knows the leader and a recent floor; "leader" if its floor may be old.
   */
  async putFromEdge(put: PutCommand, knows: "floor" | "leader" | "nothing"): Promise<void> {
    const { requestId: _, floor: __, ...draft } = put;
    const warmUps: Promise<unknown>[] = [];
    const context = { waitUntil: (work: Promise<unknown>) => void warmUps.push(work) };
    // The edge caches the settings of an environment, and earlier groups had others.
    const edge = new ReplicaGroupClient({ ...env }, this.namespace, { context });
    if (knows === "nothing") edge.known.leader.forget("1");
    else edge.known.leader.observeServer(firstLeader);
    if (knows === "floor") edge.known.setSequence(edge.known.sequence ?? 0);
    await execute(edge, draft, { deadline: new Deadline(timeoutMs) });
    await Promise.all(warmUps);
    await this.#settle();
  }

  /** Reads the metrics of all replicas. Returns the number of those that are asleep. */
  async scrape(): Promise<number> {
    const edge = Group.open(env, this.namespace);
    const { replicas } = await fetchNamespaceState(edge, new Deadline(timeoutMs));
    await this.#settle();
    return replicas.filter(({ metrics }) => metrics?.isAsleep).length;
  }

  /** Reads at the leader as an edge does, which confirms the results itself. */
  async read(batch: readonly StateRead[]): Promise<void> {
    const edge = new ReplicaGroupClient(env, this.namespace);
    edge.known.leader.observeServer(firstLeader);
    checkResults(
      await new ConfirmedRead(edge, batch, new Deadline(timeoutMs)).at("1", { canConfirm: true }),
    );
    await this.#settle();
  }

  /** Writes as an edge does whose client is beside follower 3, far from the leader. */
  async putBesideFollower(puts: readonly ClientCommand[]): Promise<void> {
    const edge = new ReplicaGroupClient(env, this.namespace);
    const receivedBytes = async (): Promise<number> => (await this.inside("3", countsOf)).bytes;
    const bytesBefore = await receivedBytes();
    // The follower has no result for a write that it has applied before the question arrives, so the leader's call waits.
    const get = (id: DurableObjectId) => ({
      fetch: async (url: string, init: RequestInit): Promise<Response> => {
        if (id.equals(this.stub("1").id))
          while ((await receivedBytes()) === bytesBefore) await scheduler.wait(1);
        return env.REPLICA.get(id, { retry: { maxRetries: 0 } }).fetch(url, init);
      },
    });
    const idFromName = (name: string): DurableObjectId => env.REPLICA.idFromName(name);
    Object.assign(edge, { env: { ...env, REPLICA: { get, idFromName } } });
    const options = {
      leader: "1",
      follower: "3",
      deadline: new Deadline(timeoutMs),
      isFirstAttempt: true,
    };
    checkResults(await sendWithEarlyResult(edge, puts, options));
    await this.#settle();
  }

  /** Sends each put after the response to the one before. */
  async putOneByOne(puts: readonly ClientRequest[]): Promise<void> {
    for (const put of puts) await this.ask("1", [put]);
    await this.#settle();
  }

  /** Advances time, and fires the alarms when they are due, one after the other. */
  async pass(ms: number): Promise<void> {
    const endMs = Date.now() + ms;
    for (;;) {
      const alarms = await this.#alarms();
      const nextMs = Math.min(...alarms.map((atMs) => atMs ?? Infinity));
      if (nextMs > endMs) break;
      vi.setSystemTime(nextMs);
      const id = this.ids[alarms.indexOf(nextMs)]!;
      // `runDurableObjectAlarm` does not pass the time, from which a new instance reads the alarm's reason.
      await this.inside(id, async (replica, { storage }) => {
        await storage.deleteAlarm();
        await replica.alarm({ scheduledTime: nextMs, retryCount: 0, isRetry: false });
      });
      // The slices of a compaction follow each other in real time. The runtime would evict a replica that is not
      // called meanwhile.
      const watchdogMs = nextMs + compactionWatchdogMs;
      const isCompacting = async (): Promise<boolean> => {
        const atMs = await this.alarm(id);
        return atMs === watchdogMs || atMs === nextMarkedTime(this.namespace, watchdogMs);
      };
      while (await isCompacting()) await scheduler.wait(5);
      await this.#settle();
    }
    vi.setSystemTime(endMs);
  }

  #alarms(): Promise<(number | null)[]> {
    return Promise.all(this.ids.map((id) => this.alarm(id)));
  }

  /** Evicts all replicas, which resets their counts. */
  async evict(): Promise<void> {
    for (const id of this.ids) await evict(this.stub(id));
    await this.#watchCalls();
  }

  /** Cuts all links between a replica and the others. */
  async cutOff(id: string): Promise<void> {
    for (const each of this.ids) {
      await this.inside(each, (replica) => {
        const peer = replica as unknown as { callPeer: (to: string, call: object) => unknown };
        const callPeer = peer.callPeer.bind(replica);
        peer.callPeer = (to, call) =>
          each === id || to === id ? Promise.reject(new Error("cut off")) : callPeer(to, call);
      });
    }
  }

  /** The sum of the counts of all replicas since they started. */
  async counts(): Promise<UsageCounts> {
    const all = await Promise.all(this.ids.map((id) => this.inside(id, countsOf)));
    return eachName((name) => all.reduce((sum, counts) => sum + counts[name], 0));
  }

  /** The increase of the counts during an operation. */
  async during(work: () => Promise<void>): Promise<UsageCounts> {
    const before = await this.counts();
    await work();
    const after = await this.counts();
    return eachName((name) => after[name] - before[name]);
  }

  /** The sum of the counts of operations that each follow an eviction, with the start of the replicas. */
  async afterEviction(work: () => Promise<void>, times = 1): Promise<UsageCounts> {
    const sum = createUsageCounts();
    for (let n = 0; n < times; n++) {
      await this.evict();
      await work();
      addUsage(sum, await this.counts());
    }
    return sum;
  }

  /** Waits until no request between replicas is open and the last responses are handled. */
  async #settle(): Promise<void> {
    // The runtime updates the clock of its timers only when it waits. After ten busy seconds, the next wait would evict
    // every replica that is idle at that moment.
    await scheduler.wait(1);
    for (let calm = 0; calm < 3; calm++) {
      for (const id of this.ids) await this.inside(id, (_, { storage }) => storage.sync());
      if (this.#openRequests > 0) calm = 0;
    }
  }

  async #watchCalls(): Promise<void> {
    for (const id of this.ids) {
      await this.inside(id, (replica) => {
        const peer = replica as unknown as { callPeer: (...call: unknown[]) => Promise<Response> };
        const callPeer = peer.callPeer.bind(replica);
        peer.callPeer = async (...call) => {
          this.#openRequests++;
          return callPeer(...call).finally(() => this.#openRequests--);
        };
      });
    }
  }
}

const successes = new Set(["put", "value", "deleted", "rangeDeleted"]);

function checkResults({ results }: ClientBatchResult): void {
  const refused = results.find(({ type }) => !successes.has(type));
  if (refused !== undefined) throw new Error(`a request was answered with ${refused.type}`);
}

/** With this seed, election timeouts are close to their average. */
const seed = <T extends ArrayBufferView | null>(array: T): T =>
  array instanceof Uint32Array ? Object.assign(array, [17]) : array;

const countsOf = (replica: object): UsageCounts => ({
  ...(replica as { counts: UsageCounts }).counts,
});

const eachName = (count: (name: keyof UsageCounts) => number): UsageCounts =>
  Object.fromEntries(names.map((name) => [name, count(name)])) as unknown as UsageCounts;
