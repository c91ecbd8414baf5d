/** The task of a load generator. */
export interface Job {
  readonly origin: string;
  /** The protocol: a key in the path, or the gRPC of etcd. */
  readonly style: "path" | "etcd";
  /** Start of the path, before the key. */
  readonly prefix: string;
  /** Each connection has one request in flight. */
  readonly connections: number;
  /** Duration; null to put each key once. */
  readonly seconds: number | null;
  /** Share of gets, from 0 to 1. */
  readonly gets: number;
  readonly valueBytes: number;
  readonly keys: number;
  /** The query of each get, with its `?`. Only for the style `path`, like `headers`. */
  readonly query?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface Measured {
  readonly requests: number;
  /** Responses other than 2xx, and missing responses. */
  readonly failures: number;
  /** Responses with `KV-Cache: hit`. */
  readonly cacheHits: number;
  readonly seconds: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}
