import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { beforeAll, onTestFinished } from "vitest";
import type { RevisionChanges } from "../../src/kv/changes.ts";
import type { DeleteCommand, PutCommand } from "../../src/kv/command.ts";
import type {
  ClientBatch,
  ClientBatchResult,
  ClientRequest,
  ClientResult,
} from "../../src/protocol/client.ts";
import {
  type BootstrapResult,
  clientProtocolVersion,
  type MembershipChangeResult,
  type ReplicaStatus,
  type StatusResult,
} from "../../src/protocol/management.ts";
import { durableObjectName, replicaPaths } from "../../src/protocol/replica-call.ts";
import { parseSettings } from "../../src/protocol/settings.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { asIndex, type Member } from "../../src/raft/types.ts";
import type { Replica } from "../../src/replica/replica.ts";
import { DurableStorage } from "../../src/replica/storage/storage.ts";
import { eventually } from "../support/eventually.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";

const crashReason = "the test crashes this object";
let groups = 0;
let requests = 0;

/**
 * Lets the groups of this file sleep soon after their last request, so that `written` need not wait for long. Tests of
 * active groups need more time.
 */
export function sleepSoon(): void {
  beforeAll(() => void Object.assign(env, { SLEEP_AFTER_MS: "1000" }));
}

/**
 * Lets the watches of this file outlast a slow election. A replica ends its watches after a few election timeouts
 * without a leader.
 */
export function keepWatches(): void {
  beforeAll(() => void Object.assign(env, { ELECTION_MIN_MS: "2000", ELECTION_MAX_MS: "4000" }));
}

/** Lets the groups that the current test creates keep their leader, however busy the machine is. */
export const keepLeader = (): void => setDuringTest(steadyTimers);

/** Keeps the groups that the current test creates from falling asleep between two slow steps. */
export const keepAwake = (): void => setDuringTest({ SLEEP_AFTER_MS: "0" });

function setDuringTest(vars: object): void {
  const before = { ...env };
  Object.assign(env, vars);
  onTestFinished(() => void Object.assign(env, before));
}

/**
 * A group of real replicas in a namespace of its own, and a client that finds the leader like an
 * edge does.
 */
export class GroupUnderTest {
  /** All names are equally long, because the cost test counts bytes. */
  readonly namespace = `g${String(groups++).padStart(6, "0")}`;
  readonly ids = ["1", "2", "3"];
  #hint = "1";

  /** Creates a new stub, because the reset of an object breaks its existing ones. */
  stub(id: string): DurableObjectStub<Replica> {
    const name = env.REPLICA.idFromName(durableObjectName(this.namespace, id));
    return env.REPLICA.get(name, { retry: { maxRetries: 0 } });
  }

  fetch(
    id: string,
    method: string,
    path: string,
    body?: Uint8Array<ArrayBuffer>,
  ): Promise<Response> {
    const init = body === undefined ? { method } : { method, body };
    return this.stub(id).fetch(`https://replica${path}`, init);
  }

  /** Sends one batch to one replica. With `isMissing`, a replica without a group executes it on the empty state. */
  async ask(
    id: string,
    batch: readonly ClientRequest[],
    options: Pick<ClientBatch, "isMissing"> = {},
  ): Promise<ClientBatchResult> {
    const response = await this.fetch(id, "POST", replicaPaths.client, toBatch(batch, options));
    return fromBytes<ClientBatchResult>(await response.arrayBuffer());
  }

  /**
   * Repeats requests, with the same ids, until each has a final result. Follows hints to the
   * leader, and otherwise tries one replica after the other. Creates the group if a write needs it.
   */
  async serve(...batch: ClientRequest[]): Promise<ClientResult[]> {
    const final = new Map<ClientRequest, ClientResult>();
    let next = this.ids.indexOf(this.#hint);
    const asked = new Set<string>();
    const startMs = performance.now();
    await eventually(
      "an answer to every request",
      async () => {
        // The timeout grows, or a slow machine would never finish a large batch.
        const timeoutMs = 400 + performance.now() - startMs;
        const open = batch.filter((request) => !final.has(request));
        const id = this.ids[next++ % this.ids.length]!;
        // Like the edge: a quiescent follower only names its leader, until a leader check makes it call that one.
        if (asked.has(id)) await within(timeoutMs, this.status(id, true));
        asked.add(id);
        // Like the edge: a replica that does not respond in time may have crashed, and a request to
        // another one makes that check its deadlines.
        const { results } = await within(timeoutMs, this.#askLikeEdge(id, open));
        const needsGroup = results.some(({ type }) => type === "missing");
        if (needsGroup) {
          await this.found();
          next--;
          asked.delete(id);
          return false;
        }
        open.forEach((request, i) => {
          const result = results[i]!;
          if (result.type === "notLeader") next = this.ids.indexOf(result.leader ?? "") + 1 || next;
          if (result.type === "notLeader" && result.leader !== null) next--;
          if (!["notLeader", "dropped", "unknown"].includes(result.type))
            final.set(request, result);
        });
        if (final.size === batch.length) this.#hint = id;
        return final.size === batch.length;
      },
      { everyMs: 5 },
    );
    return batch.map((request) => final.get(request)!);
  }

  /** Lets a replica without a group use the empty state only if no other replica has a group (B5). */
  async #askLikeEdge(id: string, batch: readonly ClientRequest[]): Promise<ClientBatchResult> {
    const response = await this.ask(id, batch);
    if (response.isEmpty !== true) return response;
    const statuses = await Promise.all(this.ids.map((each) => this.status(each)));
    const isMissing = statuses.every((status) => status === null);
    return isMissing ? this.ask(id, batch, { isMissing }) : response;
  }

  async put(key: string, value: string): Promise<ClientResult> {
    return (await this.serve(putRequest(key, value)))[0]!;
  }

  async get(key: string): Promise<string | null> {
    const [result] = await this.serve({ type: "get", key, metadataOnly: false });
    if (result?.type === "absent") return null;
    if (result?.type !== "value") throw new Error(`get ${key} was answered ${result?.type}`);
    return new TextDecoder().decode(result.value!);
  }

  /** Returns null when the replica has never belonged to the group. */
  async status(id: string, knock = false): Promise<ReplicaStatus | null> {
    const response = knock
      ? await this.fetch(id, "POST", replicaPaths.checkLeader)
      : await this.fetch(id, "GET", replicaPaths.status);
    const status = fromBytes<StatusResult>(await response.arrayBuffer());
    return status.type === "status" ? status : null;
  }

  /** Creates the group with the members of the settings, unless a replica has one. Does not wait for a leader. */
  async found(): Promise<void> {
    if ((await this.status("1")) === null) await this.bootstrap(parseSettings(env).members);
  }

  /** Reserves the storage of the members, and sends the first one their bootstrap record, as an edge does. */
  async bootstrap(members: readonly Member[]): Promise<BootstrapResult> {
    const storages: [string, number][] = [];
    for (const { id } of members) {
      const status = await this.manage<StatusResult>(id, replicaPaths.reserve);
      if (status.type !== "uninitialised") return { type: "exists" };
      storages.push([id, status.storage!]);
    }
    return this.manage(members[0]!.id, replicaPaths.bootstrap, { members, storages });
  }

  async manage<T>(id: string, path: string, request: object = {}): Promise<T> {
    const body = toBytes({ version: clientProtocolVersion, ...request });
    return fromBytes<T>(await (await this.fetch(id, "POST", path, body)).arrayBuffer());
  }

  /**
   * Wakes the group, and waits until it has a leader that has committed an entry in its term, and all
   * replicas have applied its log. Returns its status.
   */
  async settled(): Promise<ReplicaStatus> {
    await this.found();
    await this.serve({ type: "get", key: "settled", metadataOnly: true });
    await this.status(this.#hint, true);
    return eventually("one leader that all know, and one state", async () => {
      const all = await Promise.all(this.ids.map((id) => this.status(id)));
      const leader = all.find((status) => status?.role === "leader");
      const agree = all.every(
        (status) =>
          status !== null &&
          status.leader === leader?.id &&
          status.term === leader?.term &&
          status.lastApplied === leader.lastApplied &&
          status.lastLogIndex === leader.lastLogIndex,
      );
      return agree ? leader : null;
    });
  }

  /**
   * Removes a member. Repeats the request while the leader has not heard from enough others, like an edge. An attempt
   * with an unknown result may have removed it.
   */
  async remove(id: string): Promise<void> {
    const body = toBytes({ version: clientProtocolVersion, change: { type: "remove", id } });
    const others = this.ids.filter((each) => each !== id);
    let asked = (await this.settled()).id;
    await eventually("the removal begins", async () => {
      const response = await this.fetch(asked, "POST", replicaPaths.members, body);
      const result = fromBytes<MembershipChangeResult>(await response.arrayBuffer());
      if (result.type === "notLeader")
        asked = result.leader ?? others[(others.indexOf(asked) + 1) % others.length]!;
      if (result.type === "refused") return result.reason === "no_such_member";
      return result.type === "begun";
    });
  }

  /**
   * Crashes a replica, which loses its memory and all writes that are not durable. Its next event
   * restarts it.
   */
  async crash(id: string): Promise<void> {
    const crash = this.inside(id, (_, state) => state.abort(crashReason));
    await crash.catch((error: unknown) => {
      if (!String(error).includes(crashReason)) throw error;
    });
  }

  inside<T>(
    id: string,
    work: (replica: Replica, state: DurableObjectState) => T | Promise<T>,
  ): Promise<T> {
    return runInDurableObject(this.stub(id), work);
  }

  /** workerd reports no alarm while one is about to ring, so null counts only twice in a row, with no alarm in between. */
  async alarm(id: string): Promise<number | null> {
    for (let rungBefore: number | null = null; ;) {
      const { rung, atMs } = await this.inside(id, async (replica, { storage }) => ({
        rung: replica.counts.alarmsRung,
        atMs: await storage.getAlarm(),
      }));
      if (atMs !== null || rung === rungBefore) return atMs;
      rungBefore = rung;
    }
  }

  /** Waits until the replicas have written their state to disk, at the latest before they sleep. */
  async written(ids: readonly string[] = this.ids): Promise<void> {
    await eventually("all is written", async () => {
      const isWritten = ids.map(async (id) => {
        const hash = await this.onDisk(id, ({ state }) => state.machine.state.hash);
        if (hash === (await this.status(id))?.stateHash) return true;
        // Quiescent writes cause no checkpoint, but the next sleep does.
        if ((await this.alarm(id)) === null) await this.status(id, true);
        return false;
      });
      return (await Promise.all(isWritten)).every(Boolean);
    });
  }

  /** Deletes the stored changes up to a revision, as many later writes would. A row may have later ones too. */
  deleteChanges(id: string, last: number): Promise<void> {
    return this.inside(id, (_, { storage: { sql } }) => {
      sql.exec("DELETE FROM machine WHERE revision <= ?", last);
      const rows = sql.exec<{ applied_index: number; changes: ArrayBuffer }>(
        "SELECT applied_index, changes FROM machine WHERE changes IS NOT NULL",
      );
      for (const { applied_index, changes } of rows.toArray()) {
        const all = fromBytes<RevisionChanges[]>(new Uint8Array(changes));
        const later = toBytes(all.filter(({ revision }) => revision > last));
        sql.exec("UPDATE machine SET changes = ? WHERE applied_index = ?", later, applied_index);
      }
    });
  }

  /** Reads from a replica's disk. */
  onDisk<T>(id: string, read: (storage: DurableStorage) => T): Promise<T> {
    return this.inside(id, (_, state) => read(new DurableStorage(state.storage)));
  }

  /** The commands of all entries that a replica knows to be committed, in order. */
  async committed(id: string): Promise<(PutCommand | DeleteCommand)[]> {
    const { commitIndex } = (await this.status(id))!;
    return this.onDisk(id, ({ log }) =>
      log
        .slice(asIndex(1), asIndex(commitIndex), Number.MAX_SAFE_INTEGER)
        .flatMap(({ type, data }) => (type === "noop" ? [] : fromBytes<PutCommand[]>(data))),
    );
  }
}

/** Encodes requests as an edge does. */
export const toBatch = (batch: readonly unknown[], fields: object = {}): Uint8Array<ArrayBuffer> =>
  toBytes({ version: 2, requests: batch, edgeBootstraps: true, ...fields });

export function putRequest(key: string, value: string, floor = 0): PutCommand {
  return {
    type: "put",
    requestId: `request-${requests++}`,
    floor,
    key,
    value: new TextEncoder().encode(value),
    contentType: null,
  };
}

/** Rejects if a promise takes too long. The operation itself continues. */
export async function within<T>(ms: number, promise: Promise<T>): Promise<T> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const tooLong = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer within ${ms} ms`)), ms);
  });
  try {
    return await Promise.race([promise, tooLong]);
  } finally {
    clearTimeout(timer);
  }
}
