/**
 * Makes locks fair. The leader keeps a queue in memory for each lock with waiters, and lets only the first waiter try.
 *
 * A queue can only make an attempt fail. The state machine alone grants locks, so a lost or wrong queue costs only
 * the order. An attempt that names no waiter passes the queue.
 */
import type { AcquireLockCommand, RenewLockCommand } from "../../kv/command.ts";
import type { Row } from "../../kv/table.ts";
import type { ClientBatch, ClientRequest, ClientResult } from "../../protocol/client.ts";
import type { QueuedAttempt } from "../../protocol/watch/lock-waiter.ts";
import type { WatchRequest } from "../../protocol/watch/messages.ts";
import { LockQueue } from "./lock-queue.ts";
import type { WatchController } from "./sockets.ts";

export interface LockQueuesPorts {
  readonly rowOf: (key: string) => Row | null;
  /** True if a result is stored under this idempotency key. */
  readonly hasRecord: (name: string) => boolean;
}

export class LockQueues {
  readonly #ports: LockQueuesPorts;
  readonly #queues = new Map<string, LockQueue>();

  constructor(ports: LockQueuesPorts) {
    this.#ports = ports;
  }

  /** Executes a batch, in which the attempts fail that are out of turn. */
  execute<Served extends { readonly results: readonly ClientResult[] }>(
    batch: ClientBatch,
    execute: (batch: ClientBatch) => Promise<Served>,
  ): Promise<Served> {
    if (!batch.requests.some(hasWaiter)) return execute(batch);
    const requests = batch.requests.map((each) => (hasWaiter(each) ? this.#begin(each) : each));
    const end = (served?: Served): void =>
      batch.requests.forEach((each, i) => hasWaiter(each) && this.#end(each, served?.results[i]));
    const executing = execute({ ...batch, requests });
    executing.then(end, () => end());
    return executing;
  }

  /** Null unless the watch is that of a waiter with a place. */
  controllerFor({ range, waiter }: WatchRequest): WatchController | null {
    if (waiter === undefined) return null;
    return this.#queues.get(range.from)?.controllerFor(waiter) ?? null;
  }

  #begin({ waiter, ...command }: QueuedAttempt): ClientRequest {
    const { key } = command;
    if (waiter.waitMs > 0 && !this.#queues.has(key)) {
      const isHeld = (): boolean => expires(this.#ports.rowOf(key));
      this.#queues.set(key, new LockQueue({ isHeld, onEmpty: () => this.#queues.delete(key) }));
    }
    const isInTurn = this.#queues.get(key)?.beginAttempt(waiter) ?? true;
    return isInTurn || this.#hasOtherResult(command) ? command : toFailingCommand(command);
  }

  #end({ key, waiter }: QueuedAttempt, result: ClientResult = { type: "unknown" }): void {
    const queue = this.#queues.get(key);
    if (result.type === "mismatch")
      queue?.keep(waiter.id, result.current === null && result.lease !== undefined);
    else if (retriedResults.has(result.type)) queue?.keep(waiter.id, false);
    else queue?.remove(waiter.id);
    if (result.type === "locked") queue?.inform();
  }

  /** True if the client must learn at once that an earlier request of it has the lock, or that the key is no lock. */
  #hasOtherResult({ key, lock, holder, idempotency }: AcquireLockCommand): boolean {
    if (idempotency !== undefined && this.#ports.hasRecord(idempotency.name)) return true;
    const row = this.#ports.rowOf(key);
    return row !== null && (!expires(row) || row.lease?.startsWith(`${lock}.${holder}.`) === true);
  }
}

/** The results after which an edge sends the same attempt to this replica again. */
const retriedResults: ReadonlySet<ClientResult["type"]> = new Set([
  "dropped",
  "unknown",
  "expired",
]);

const hasWaiter = (request: ClientRequest): request is QueuedAttempt =>
  request.type === "acquireLock" && "waiter" in request;

const expires = (row: Row | null): boolean => (row?.lease ?? row?.expiresMs ?? null) !== null;

/**
 * Returns a renewal with a token that no lock has, which fails with a mismatch in each release. It takes the place of
 * the attempt in the log, so the request and its duplicates get one result, and a deposed leader cannot refuse it.
 */
const toFailingCommand = ({
  key,
  requestId,
  floor,
  timeFloor,
}: AcquireLockCommand): RenewLockCommand => ({
  type: "renewLock",
  key,
  token: 0,
  keepsOtherKeys: true,
  requestId,
  floor,
  ...(timeFloor && { timeFloor }),
});
