import { type Answer, type Attempt, type Call, isOk, mayBeApplied } from "../history.ts";
import { expand } from "../markers.ts";
import type { Transaction } from "../model.ts";
import type { Place, Scene } from "../scene.ts";
import { second } from "../time.ts";
import { type ApiRequest, type Http, revisionOf } from "./http.ts";
import { type Lock, lockKeys, type Values } from "./values.ts";
import { answerOfFailure, answerWith, type Writer, type WriteRequest } from "./writer.ts";

interface LockRequest extends Pick<ApiRequest, "fault"> {
  readonly key: string;
  readonly ttlMs: number;
  /** By default, a third of the requests wait for a few seconds. */
  readonly waitMs?: number;
  /** True for a request with an `Idempotency-Key`, which is often retried. */
  readonly isKeyed?: boolean;
}

/** A response that says "you hold this lock" is a successful check of its key. */
const checkOf = (key: string, token: number): Transaction => ({
  if: [{ key, revision: token }],
  then: [],
});
const stillHeld: Answer = { branch: "then", results: [], revision: null, hasChanged: false };

/** A 412 says that an earlier attempt has got the lock. The store records no `lock_held`, so a retry can still succeed. */
function failureOfKeyedLock(call: Call): Attempt["answer"] {
  if (call.status === 412) return "unknown";
  return call.json?.code === "lock_held" ? "not_applied" : answerOfFailure(call);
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

  #drawIsKeyed(): boolean {
    return this.#scene.dice.optionalChance(this.#scene.plan.keyedLeasePercent);
  }

  /** All renewals of a lease use the same id, so most of them look like retries. The oracle takes each for a new one. */
  #drawRenewalHeaders(lease: string): Record<string, string> {
    if (!this.#drawIsKeyed()) return {};
    this.#scene.history.count("renewals with an id");
    return { [this.#scene.dice.pick(["Idempotency-Key", "KV-Request-Id"])]: lease };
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
    if (dice.chance(70)) {
      const headers = this.#drawRenewalHeaders(id);
      return void renewals.push(
        await this.#http.send(at, { method: "PUT", path: `/leases/${id}`, headers }),
      );
    }
    await this.#writer.send(at, {
      method: "DELETE",
      path: `/leases/${id}`,
      txn: { if: [], then: [{ op: "revoke", lease: id }] },
      toAnswer: (each) => answerWith(each, each.json.deleted, each.json.deleted > 0),
      protections: this.#drawIsKeyed() ? ["Idempotency-Key", "KV-Request-Id"] : [null],
      onAttempt: (call) => void revocations.push(call),
    });
  }

  async useLock(at: Place): Promise<void> {
    const { dice, history, plan } = this.#scene;
    const held = dice.pick(this.#values.locks.slice(-2));
    if (held === undefined || dice.chance(50)) {
      const key = dice.pick(lockKeys);
      const ttlMs = dice.pick(plan.ttls.slice(0, 3));
      const { lock } = await this.acquireLock(at, { key, ttlMs, isKeyed: this.#drawIsKeyed() });
      if (lock !== null) this.#values.locks.push(lock);
      return;
    }
    if (!dice.chance(50)) return this.releaseLock(at, held);
    const { key, token, lease } = held;
    const call = await this.#writer.send(at, {
      method: "PUT",
      path: `/locks/${key}`,
      query: { token },
      headers: this.#drawRenewalHeaders(lease),
      txn: checkOf(key, token),
      toAnswer: () => stillHeld,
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
    { key, ttlMs, waitMs, fault, isKeyed = false }: LockRequest,
  ): Promise<{ call: Call; lock: Lock | null }> {
    const { dice } = this.#scene;
    const lifetime = { lease: "?", isGranted: true };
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
      protections: [isKeyed ? "Idempotency-Key" : null],
      onAttempt: this.#lockRecorder(key, ttlMs, lifetime),
      ...(isKeyed && { lostPercent: 60, toFailure: failureOfKeyedLock }),
    });
    // The store releases a lock whose client has disconnected before the response.
    if (call.isCancelled && !isKeyed)
      this.#scene.history.writes.push({
        txn: { if: [], then: [{ op: "delete", key }] },
        attempts: [{ call, answer: "unknown" }],
      });
    // The keys cannot explain two refusals: another waiter is ahead in the queue, or a named holder still has the lock
    // after the deletion of its key. checks/locks.ts checks that the store does not refuse every waiter.
    if (call.json?.current_revision === null && !isKeyed)
      this.#scene.history.writes.splice(
        this.#scene.history.writes.findLastIndex((write) => write.txn === txn),
        1,
      );
    if (!isOk(call)) return { call, lock: null };
    const { token, lease } = call.json;
    if (token !== revisionOf(call))
      this.#scene.history.find("lock", `${call.name} has the token ${token}`);
    return { call, lock: { key, token, lease } };
  }

  /**
   * Returns a function that records each attempt of one acquisition. Any retry may renew the lock, and a replay must find
   * it held.
   *
   * @param lifetime that of the put in the model, which gets the id of the lease.
   */
  #lockRecorder(
    key: string,
    ttlMs: number,
    lifetime: { lease: string },
  ): NonNullable<WriteRequest["onAttempt"]> {
    const { history } = this.#scene;
    const failures: Call[] = [];
    let newest: string | null = null;
    return (call) => {
      if (!isOk(call)) {
        failures.push(call);
        if (newest !== null) history.leases.get(newest)!.renewals.push(call);
        if (call.status === 412) history.count("retries that found their lock gone");
        return;
      }
      const { lease, token } = call.json;
      if (call.headers.has("Idempotency-Replayed")) {
        history.count("replayed locks");
        history.writes.push({ txn: checkOf(key, token), attempts: [{ call, answer: stillHeld }] });
      }
      if (history.leases.has(lease)) return void history.leases.get(lease)!.renewals.push(call);
      // After a restore, a retry can acquire the lock again. The one write of the model then has either lease.
      lifetime.lease = newest === null ? lease : "?";
      newest = lease;
      history.leases.set(lease, { ttlMs, renewals: [call, ...failures], revocations: [] });
    };
  }
}
