/** The short-lived isolates of a Worker that is used all over the world. */
import { QuorumKV } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import type { Binding, World, WorldRequest } from "./world.ts";

/** The share of each region in the isolates, in percent. */
export const regionShares: readonly (readonly [Region, number])[] = [
  ["enam", 30],
  ["weur", 25],
  ["wnam", 20],
  ["eeur", 10],
  ["apac-ne", 10],
  ["sam", 5],
];

const regionOfPercent = regionShares.flatMap(([region, share]) =>
  Array.from({ length: share }, () => region),
);

export interface IsolateOptions {
  readonly count: number;
  /** The mean of the lifetimes, which are exponentially distributed, in ms. */
  readonly lifetimeMs: number;
  readonly hasRetries: boolean;
  /** Each isolate uses one of them. The default is `shop` alone. */
  readonly namespaces?: readonly string[];
  /** Returns the access token of an HTTP request, or null for none. */
  readonly token?: () => string | null;
  /** Returns a random number between 0 and 1. */
  readonly draw: () => number;
  /** Receives the code of each HTTP response, or "ok". */
  readonly onResponse: (code: string) => void;
}

export interface Isolate {
  readonly number: number;
  readonly region: Region;
  readonly namespace: string;
  /** A client as a project of `quorumkv init` creates it for each request: with a new binding, and a timeout of 5 s. */
  readonly kv: QuorumKV;
  /** Sends an HTTP request with a token, as `kv` does. */
  readonly fetch: (url: string, init?: RequestInit) => Promise<Response>;
  readonly endMs: number;
}

/** A constant number of isolates. A new one, which knows nothing, replaces each that ends. */
export class Isolates {
  readonly #world: World;
  readonly #options: IsolateOptions;
  readonly #running = new Map<number, Isolate>();

  constructor(world: World, options: IsolateOptions) {
    this.#world = world;
    this.#options = options;
  }

  get count(): number {
    return this.#options.count;
  }

  /** Returns the isolate with a number from 0 to below `count`. */
  at(number: number): Isolate {
    const running = this.#running.get(number);
    if (running !== undefined && this.#world.agenda.nowMs < running.endMs) return running;
    const isolate = this.#start(number);
    this.#running.set(number, isolate);
    return isolate;
  }

  any(): Isolate {
    return this.at(Math.floor(this.#options.draw() * this.#options.count));
  }

  /** Ends all isolates, as a deployment does. */
  clear(): void {
    this.#running.clear();
  }

  #start(isolate: number): Isolate {
    const { count, lifetimeMs, hasRetries, draw, onResponse } = this.#options;
    const { namespaces = ["shop"], token: nextToken } = this.#options;
    const world = this.#world;
    const namespace = namespaces[isolate % namespaces.length]!;
    const region = regionOfPercent[Math.floor((100 * isolate) / count)]!;
    world.forget(region, isolate);
    // Only locks use the signal of a request, and Node needs long to pass one on.
    const fetch = async (url: string, init?: WorldRequest): Promise<Response> => {
      const path = url.slice(url.indexOf("/v1/"));
      const request = { ...init, signal: null, isolate };
      const token = nextToken?.() ?? null;
      if (token !== null) {
        request.headers = new Headers(init?.headers);
        request.headers.set("Authorization", `Bearer ${token}`);
      }
      const response = await world.fetch(region, "", path, request);
      if (response.status < 400) {
        onResponse("ok");
        return response;
      }
      const text = await response.text();
      onResponse(/"code": ?"(\w+)"/.exec(text)?.[1] ?? String(response.status));
      return new Response(text, response);
    };
    const retryMs = hasRetries ? undefined : 0;
    const options = { namespace, warn: () => {}, retryMs, timeout: "5s", mergeGets: true };
    const endMs = world.agenda.nowMs - Math.log(draw()) * lifetimeMs;
    return {
      number: isolate,
      region,
      namespace,
      get kv() {
        const connections = world.newConnections();
        const binding: Binding = { fetch: (url, init) => fetch(url, { ...init, connections }) };
        return new QuorumKV(binding, options);
      },
      fetch,
      endMs,
    };
  }
}
