/** All that the clients of a walk have sent and received. The oracle needs nothing else. */
import type { Effect, Transaction } from "./model.ts";
import type { Json, Shown } from "./shown.ts";
import { minute } from "./time.ts";

/** A request and its response. */
export interface Call {
  readonly name: string;
  readonly isolate: string;
  readonly beganMs: number;
  readonly endedMs: number;
  /** The positions of both moments among all moments, which order those of the same ms. */
  readonly began: number;
  readonly ended: number;
  /** Null for the root token, and without access control. */
  readonly token: Token | null;
  /** 0 without a complete response. */
  readonly status: number;
  /** True if the walk has cancelled the request, or has dropped its connection. */
  readonly isCancelled: boolean;
  readonly headers: Headers;
  readonly text: string;
  readonly json: Json;
  /** The revision in the bookmark. */
  readonly bookmark: number | null;
}

/** The contents of the response to a write. */
export interface Answer {
  readonly branch: Effect["branch"] | "lease_not_found";
  /** Like `Effect.results`; undefined where the response does not tell. */
  readonly results: readonly (Shown | number | null | undefined)[];
  readonly revision: number | null;
  readonly hasChanged: boolean;
}

/** One request of a write. */
export interface Attempt {
  readonly call: Call;
  readonly answer: Answer | "unknown" | "not_applied";
}

/** A write with its retries, which have the same idempotency key or request id. */
export interface SentWrite {
  readonly txn: Transaction;
  /** In the order of their responses. */
  readonly attempts: Attempt[];
}

export interface Read {
  readonly call: Call;
  readonly level: "linearizable" | "bounded" | "session" | "any";
  readonly boundMs: number;
  readonly bookmark: number | null;
  readonly bypassesCache: boolean;
  readonly isBackup?: boolean;
  readonly past: { revision: number } | { atMs: number } | null;
  /** The keys on which the result depends. */
  readonly covers: (key: string) => boolean;
  /** Null if the read has failed. Its revision is null if only the bookmark limits it. */
  readonly result: {
    readonly revision: number | null;
    readonly rows: ReadonlyMap<string, Shown> | number;
  } | null;
}

export interface WatchEvent extends Shown {
  readonly type: string;
  readonly key: string;
  readonly revision: number;
  readonly atMs: number;
}

/** A watch with all its reconnects, until it ends or gets `compacted`. */
export interface Watch {
  readonly name: string;
  readonly covers: (key: string) => boolean;
  readonly isForAllKeys: boolean;
  readonly events: WatchEvent[];
  readonly began: number;
  openedMs: number;
  /** The revision after which the events begin; null for a watch from the present. */
  from: number | null;
  /** The revision up to which the events are complete. */
  upTo: number | null;
  /** The time until which the client has listened; null for a single poll. */
  endedMs: number | null;
  isCompacted: boolean;
}

interface Restore {
  readonly call: Call;
  /** The lines of the keys. */
  readonly lines: readonly Json[];
  /** The revision of the export or backup; null if it claims to come from elsewhere. */
  readonly source: number | null;
}

interface Lease {
  readonly ttlMs: number;
  /** With the grant. */
  readonly renewals: Call[];
  readonly revocations: Call[];
}

/** The markers in the rows of an object. */
interface Scan {
  readonly object: string;
  readonly atMs: number;
  readonly markers: ReadonlySet<string>;
  /** The start of a compaction that has just reported `done`. */
  readonly compactedMs: number | null;
}

/** The start of one fault. */
export interface Strike {
  readonly name: string;
  readonly atMs: number;
  /**
   * The only region or link that suffers, or "noise". Null if more suffers, or if the group has no majority without one of the
   * regions concerned.
   */
  readonly site: string | null;
  /** A "brief" fault ends by itself, as a crash does. An "erratic" one fails some calls and spares others. */
  readonly course: "brief" | "steady" | "erratic";
}

/** A time with faults, which all end together. */
export interface FaultPeriod {
  readonly fromMs: number;
  toMs: number;
  readonly strikes: Strike[];
}

export const isOk = ({ status }: Call): boolean => status >= 200 && status < 300;
export const isPut = ({ name }: Call): boolean => name.includes(" PUT /keys/");
export const mayBeApplied = (call: Call): boolean => call.json?.outcome !== "not_applied";

/** False for a lost response, and for the errors of an outage. */
export const isDefinite = ({ status }: Call): boolean => status > 0 && status < 500;

/** True if the namespace did not exist when it got the request. */
export const foundNoNamespace = ({ headers }: Call): boolean =>
  headers.get("KV-Served-By")?.includes("/none/") ?? false;

/** An access token. */
export interface Token {
  readonly id: string;
  readonly secret: string;
  readonly canWrite: boolean;
  readonly expiresMs: number;
  readonly revocations: Call[];
  /** The streams of events that the token has opened, each with the last time at which it was open. */
  readonly streams: { readonly name: string; readonly untilMs: number }[];
}

/** A change of the retention time of the namespace's history. */
interface Retention {
  readonly call: Call;
  /** Null turns the history off. */
  readonly keepMs: number | null;
  /** True for a restore, which only lengthens the retention time. */
  readonly isMinimum?: boolean;
}

export class History {
  readonly calls: Call[] = [];
  readonly writes: SentWrite[] = [];
  /** The requests with an `Idempotency-Key`. */
  readonly keyedCalls: Call[] = [];
  readonly reads: Read[] = [];
  readonly watches: Watch[] = [];
  readonly restores: Restore[] = [];
  readonly deletions: Call[] = [];
  readonly retentions: Retention[] = [];
  readonly tokens: Token[] = [];
  readonly clusterChanges: Call[] = [];
  readonly rebuilds: Call[] = [];
  readonly leases = new Map<string, Lease>();
  readonly scans: Scan[] = [];
  readonly faults: FaultPeriod[] = [];
  /** Each sign that a revision exists, in the order of time. */
  readonly sightings: { readonly atMs: number; readonly at: number; readonly revision: number }[] =
    [];
  /** For each marker, the time until which a request or a stored response accounts for it. */
  readonly heldUntil = new Map<string, number>();
  /** Broken guarantees, each as "kind: details". */
  readonly findings: string[] = [];
  /** The coverage of the walk. */
  readonly counts: Record<string, number> = {};

  find(kind: string, details: string): void {
    this.findings.push(`${kind}: ${details}`);
  }

  count(name: string, by = 1): void {
    this.counts[name] = (this.counts[name] ?? 0) + by;
  }

  /** True if a put has succeeded before the first moment, and no deletion can have followed it until the second. */
  hasNamespace({ began, ended }: Pick<Call, "began" | "ended">): boolean {
    const put = this.calls.findLast((call) => call.ended < began && isOk(call) && isPut(call));
    return (
      put !== undefined &&
      this.deletions.every(
        (call) => call.began > ended || (isDefinite(call) && call.ended < put.began),
      )
    );
  }

  /** True if there was no fault in this period, nor in the minute before. */
  isCalm(fromMs: number, toMs: number): boolean {
    return this.faults.every((fault) => fault.fromMs > toMs || fault.toMs < fromMs - minute);
  }
}
