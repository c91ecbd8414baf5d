import type { Region } from "../../src/base/regions.ts";
import type { Network } from "./network.ts";

export interface StoreOptions {
  /** For the disks. The caller removes it. */
  readonly folder: string;
  readonly network: Network;
  readonly clientRegions: readonly Region[];
  readonly namespaces: readonly string[];
}

/** A store with a process in each of `replicaRegions`. */
export interface Store {
  readonly name: string;
  /** Resolves when the leader is in `leaderRegion`, and each namespace has `sampleKey`. */
  start(): Promise<void>;
  /** Returns a client in the region at this index of `clientRegions`. For `isAlwaysNew`, see `Scenario`. */
  client(index: number, timeoutMs: number, isAlwaysNew?: boolean): Client;
  /** The sum of the Raft terms of all groups. */
  terms(): Promise<number>;
  /** Sends SIGKILL to the replica in `leaderRegion`. */
  killLeader(): void;
  /** Sends SIGSTOP to the replica in `leaderRegion`. */
  freezeLeader(): void;
  /** Kills all processes, also if `start` has failed or is in progress. */
  stop(): Promise<void>;
}

/** Each method rejects if it fails or runs out of time. */
export interface Client {
  get(namespace: string, key: string): Promise<unknown>;
  put(namespace: string, key: string): Promise<unknown>;
  increment(namespace: string, key: string): Promise<unknown>;
  /** Reads how often each key was incremented. */
  counts(namespace: string, keys: readonly string[]): Promise<number[]>;
}

/** The key of all gets and puts. */
export const sampleKey = "sample";
export const sampleValue = "x".repeat(100);

/** The timeout of the calls before and after a measurement. */
export const setupTimeoutMs = 20_000;
