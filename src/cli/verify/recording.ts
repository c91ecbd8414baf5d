import type { Entry } from "../../client/value.ts";
import type { Get, Operation } from "../../linearizability/operation.ts";
import type { Level } from "./request.ts";

/** Requests at a consistency level are reads. */
export type RequestKind = "put" | "cas" | "delete" | Level;

/** A read at a level that promises less than the newest value. */
export type WeakRead = Get & { readonly level: Exclude<Level, "linearizable"> };

/** The value that a read has found. */
export type FoundValue = Entry & { readonly key: string };

/** The response time of one request. */
export interface Timing {
  readonly kind: RequestKind;
  readonly startMs: number;
  /** Null if the request has failed. */
  readonly ms: number | null;
  /** Undefined if no response has named an isolate. */
  readonly isolate: string | undefined;
  /** The first request of a client also opens its connection. */
  readonly isFirstOfClient: boolean;
}

/** The highest share of failed requests that passes. One failover can fail about 30 of the default 400 requests. */
export const maxErrorPercent = 10;

/** The results of the requests of all clients. */
export class Recording {
  /** The requests that must be linearizable. */
  readonly operations: Operation[] = [];
  readonly weakReads: WeakRead[] = [];
  /** The values that reads at any level have found. */
  readonly found: FoundValue[] = [];
  readonly timings: Timing[] = [];
  /** The number of failed requests, by the code of the error. */
  readonly errors = new Map<string, number>();

  get size(): number {
    return this.operations.length + this.weakReads.length;
  }

  get errorPercent(): number {
    const failed = [...this.errors.values()].reduce((sum, count) => sum + count, 0);
    return failed === 0 ? 0 : (100 * failed) / this.size;
  }

  get hasTooManyErrors(): boolean {
    return this.errorPercent > maxErrorPercent;
  }

  addError(code: string): void {
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
  }
}
