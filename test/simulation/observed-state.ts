import type { Idempotency } from "../../src/kv/command.ts";
import type { OperationResult } from "../../src/kv/result.ts";
import type { RequestDraft, WriteDraft } from "../../src/base/draft.ts";
import type { ClientResult } from "../../src/protocol/client.ts";

/** The last known state of a key. */
export interface ObservedValue {
  readonly createRevision: number;
  readonly modRevision: number;
  /** Null when only the metadata was read. */
  readonly value: Uint8Array | null;
}

/** A request with an idempotency key. */
export interface NamedRequest {
  readonly idempotency: Idempotency;
  readonly draft: WriteDraft;
}

type ListDraft = RequestDraft & { readonly type: "list" };

/** The number of items of each kind that are kept. */
const remembered = 5;

/**
 * The state that clients have observed. They share it, so that their requests depend on each
 * other's.
 */
export class ObservedState {
  readonly #keys = new Map<string, ObservedValue>();
  /** The newest observed revision. */
  revision = 0;
  readonly leases: string[] = [];
  /** The lock that was acquired last. */
  lock: { readonly key: string; readonly token: number } | null = null;
  readonly names: NamedRequest[] = [];
  /** The unread remainders of paged lists. */
  readonly remainingLists: ListDraft[] = [];

  /** The last key that followers have read in each log. */
  readonly positions = new Map<string, string>();

  get(key: string): ObservedValue | undefined {
    return this.#keys.get(key);
  }

  recordRequest(draft: WriteDraft): void {
    const { idempotency } = draft;
    if (idempotency !== undefined) keep(this.names, { idempotency, draft });
  }

  recordResult(draft: RequestDraft, result: ClientResult): void {
    if ("revision" in result) this.revision = Math.max(this.revision, result.revision);
    switch (result.type) {
      case "value":
        if (draft.type === "get") this.#keys.set(draft.key, result);
        return;
      case "put":
        if (draft.type === "put")
          this.#put(draft.key, draft.value, result.revision, result.created);
        return;
      case "listed":
        for (const item of result.items) {
          if (item.type !== "key") continue;
          this.#keys.set(item.key, item.found);
          if (/^[a-z]+\/\d{16}$/.test(item.key))
            this.positions.set(item.key.slice(0, -16), item.key);
        }
        if (draft.type === "list" && result.rest !== null) {
          keep(this.remainingLists, { ...draft, range: result.rest });
        }
        return;
      case "transaction":
        this.#transacted(draft, result.results, result.succeeded);
        return;
      case "locked":
        if (draft.type === "acquireLock") {
          this.#put(draft.key, draft.value, result.revision, true);
          this.lock = { key: draft.key, token: result.revision };
        }
        this.#granted(result.lease);
        return;
      case "lease":
        this.#granted(result.lease);
        return;
      case "replayed":
        return this.recordResult(draft, result.result);
      default:
    }
  }

  #transacted(draft: RequestDraft, results: readonly OperationResult[], succeeded: boolean): void {
    if (draft.type !== "transaction" && draft.type !== "query") return;
    const operations = succeeded ? draft.then : draft.else;
    results.forEach((result, i) => {
      const operation = operations[i];
      if (result.type !== "get" || result.found === null || operation?.type !== "get") return;
      this.#keys.set(operation.key, result.found);
    });
  }

  #granted(lease: string): void {
    if (!this.leases.includes(lease)) keep(this.leases, lease);
  }

  #put(key: string, value: Uint8Array, modRevision: number, created: boolean): void {
    const createRevision = created ? modRevision : (this.get(key)?.createRevision ?? modRevision);
    this.#keys.set(key, { createRevision, modRevision, value });
  }
}

function keep<T>(list: T[], item: T): void {
  list.push(item);
  if (list.length > remembered) list.shift();
}
