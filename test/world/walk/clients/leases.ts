import { type Attempt, type Call, isOk, mayBeApplied } from "../history.ts";
import { expand } from "../markers.ts";
import type { Place, Scene } from "../scene.ts";
import { second } from "../time.ts";
import { type ApiRequest, type Http, revisionOf } from "./http.ts";
import { type Lock, lockKeys, type Values } from "./values.ts";
import { answerWith, type Writer } from "./writer.ts";

interface LockRequest extends Pick<ApiRequest, "fault"> {
  readonly key: string;
  readonly ttlMs: number;
  /** By default, a third of the requests wait for a few seconds. */
  readonly waitMs?: number;
}

/** Grants, renews and ends leases and locks. */
export class Leases {
  readonly #scene: Scene;
  readonly #http: Http;
  readonly #writer: Writer;
  readonly #values: Values;

  constructor(scene: Scene, http: Http, writer: Writer, values: Values) {
    this.#scene = scene;
    this.#http = http;
    this.#writer = writer;
    this.#values = values;
  }

  async useLease(at: Place): Promise<void> {
    const { dice } = this.#scene;
    const id = dice.pick(this.#values.leases.slice(-3));
    if (id === undefined || dice.chance(40)) {
      const ttlMs = dice.pick(this.#scene.plan.ttls);
      const call = await this.#http.send(at, {
        method: "POST",
        path: "/leases",
        query: { ttl: ttlMs / second },
      });
      if (!isOk(call)) return;
      if (this.#scene.history.leases.has(call.json.lease))
        this.#scene.history.find("lease", `${call.name} reuses an id`);
      this.#scene.history.leases.set(call.json.lease, { ttlMs, renewals: [call], revocations: [] });
      return void this.#values.leases.push(call.json.lease);
    }
    const { renewals, revocations } = this.#scene.history.leases.get(id)!;
    if (dice.chance(70))
      return void renewals.push(
        await this.#http.send(at, { method: "PUT", path: `/leases/${id}` }),
      );
    const call = await this.#writer.send(at, {
      method: "DELETE",
      path: `/leases/${id}`,
      txn: { if: [], then: [{ op: "revoke", lease: id }] },
      toAnswer: (each) => answerWith(each, each.json.deleted, each.json.deleted > 0),
      protections: [null],
    });
    revocations.push(call);
  }

  async useLock(at: Place): Promise<void> {
    const { dice, history, plan } = this.#scene;
    const held = dice.pick(this.#values.locks.slice(-2));
    if (held === undefined || dice.chance(50)) {
      const key = dice.pick(lockKeys);
      const { lock } = await this.acquireLock(at, { key, ttlMs: dice.pick(plan.ttls.slice(0, 3)) });
      if (lock !== null) this.#values.locks.push(lock);
      return;
    }
    if (!dice.chance(50)) return this.releaseLock(at, held);
    const { key, token, lease } = held;
    const call = await this.#writer.send(at, {
      method: "PUT",
      path: `/locks/${key}`,
      query: { token },
      txn: { if: [{ key, revision: token }], then: [] },
      toAnswer: () => ({ branch: "then", results: [], revision: null, hasChanged: false }),
      protections: [null],
    });
    history.leases.get(lease)!.renewals.push(call);
  }

  async releaseLock(
    at: Place,
    { key, token, lease }: Lock,
    fault?: ApiRequest["fault"],
  ): Promise<void> {
    const { history } = this.#scene;
    const txn = { if: [{ key, create_revision: token }], then: [{ op: "delete", key } as const] };
    const attempts: Attempt[] = [];
    await this.#writer.send(at, {
      method: "DELETE",
      path: `/locks/${key}`,
      query: { token },
      fault,
      txn,
      toAnswer: (call) => answerWith(call, 1, true),
      protections: [null, "Idempotency-Key"],
      // A named holder revokes its lease even if the token no longer matches. The outcome is then not `not_applied`.
      onAttempt: (call) => {
        // The outcome of a refused retry is that of the earlier attempts.
        if (isOk(call) || !mayBeApplied(call) || call.json?.code === "retry_after_restore") return;
        if (attempts.push({ call, answer: "unknown" }) === 1)
          history.writes.push({ txn: { if: [], then: [{ op: "revoke", lease }] }, attempts });
      },
    });
  }

  /** Returns the call, and the lock if the call has got it. */
  async acquireLock(
    at: Place,
    { key, ttlMs, waitMs, fault }: LockRequest,
  ): Promise<{ call: Call; lock: Lock | null }> {
    const { dice } = this.#scene;
    const lifetime = { lease: "?" };
    const put = {
      op: "put",
      key,
      value: `~v${this.#scene.nextId()}~*1`,
      metadata: null,
      lifetime,
    } as const;
    const headers = dice.chance(50) ? { "KV-Lock-Id": `h${this.#scene.nextId()}` } : {};
    const request = {
      method: "POST",
      path: `/locks/${key}`,
      query: { ttl: ttlMs / second, wait: (waitMs ?? dice.pick([0, 0, 8000])) / second },
      fault,
      headers,
      body: expand(put.value),
    };
    const txn = { if: [{ key, exists: false }], then: [put] };
    this.#values.noteSent(key, put.value);
    const call = await this.#writer.send(at, {
      ...request,
      txn,
      toAnswer: (each) => answerWith(each, 1, true),
      protections: [null],
    });
    // The store releases a lock whose client has disconnected before the response.
    if (call.isCancelled)
      this.#scene.history.writes.push({
        txn: { if: [], then: [{ op: "delete", key }] },
        attempts: [{ call, answer: "unknown" }],
      });
    // The keys cannot explain two refusals: another waiter is ahead in the queue, or a named holder still has the lock
    // after the deletion of its key. checks/locks.ts checks that the store does not refuse every waiter.
    if (call.json?.current_revision === null)
      this.#scene.history.writes.splice(
        this.#scene.history.writes.findLastIndex((write) => write.txn === txn),
        1,
      );
    if (!isOk(call)) return { call, lock: null };
    const { token, lease } = call.json;
    if (token !== revisionOf(call))
      this.#scene.history.find("lock", `${call.name} has the token ${token}`);
    lifetime.lease = lease;
    this.#scene.history.leases.set(lease, { ttlMs, renewals: [call], revocations: [] });
    return { call, lock: { key, token, lease } };
  }
}
