/** Mirrors in a simulated store whose group sleeps while it is idle. */
import { QuorumKV } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { type Mirror, mirror } from "../../src/structures/mirror.ts";
import { isolateReplica } from "./cache-faults.ts";
import { inWorld } from "./in-world.ts";
import type { World, WorldOptions } from "./world.ts";

export const boundMs = 5000;
export const flags = { prefix: "flags/", maxStaleness: "5s" } as const;
export const sleeping = { weather: {}, vars: { SLEEP_AFTER_MS: "1000" } };

/** Lets `performance.now` show the time of the world, which itself replaces only `Date`. */
export async function withVirtualClock(world: World, work: () => Promise<void>): Promise<void> {
  performance.now = () => world.agenda.nowMs;
  try {
    await work();
  } finally {
    Reflect.deleteProperty(performance, "now");
  }
}

/** Runs a test in a namespace in which `flags/kill` is "0". */
export const inShop = (
  work: (world: World) => Promise<void>,
  more: Partial<WorldOptions> = {},
): Promise<void> =>
  inWorld({ ...sleeping, ...more }, async (world) => {
    await put(world, "flags/kill", "0");
    await withVirtualClock(world, () => work(world));
  });

/** Writes through an isolate that no mirror uses. */
export const put = (world: World, key: string, body: string): Promise<unknown> =>
  world.succeed("enam", "PUT", `/keys/${key}`, { body, isolate: 9 });

/** Can change the URL before it calls `send`. */
export type Intercept = (
  url: URL,
  send: () => Promise<Response>,
  init: RequestInit,
) => Promise<Response>;

/** Makes a few keys fill several pages. */
export const inPagesOf =
  (size: number, intercept: Intercept): Intercept =>
  (url, send, init) => {
    if (url.searchParams.get("limit") === "1000") url.searchParams.set("limit", String(size));
    return intercept(url, send, init);
  };

export function clientIn(
  world: World,
  options = {},
  intercept: Intercept = (_, send) => send(),
  from: Region = "weur",
): QuorumKV {
  const fetch = (text: string, init: RequestInit = {}): Promise<Response> => {
    const url = new URL(text);
    return intercept(url, () => world.binding(from).fetch(url.href, init), init);
  };
  return new QuorumKV({ fetch }, { namespace: "shop", warn() {}, ...options });
}

/** `changes` has the states that `onChange` has shown. */
export type Copy = Mirror & { readonly changes: ReadonlyMap<string, string>[] };

/** Mirrors the keys under `flags/`, with a bound of 5 s. */
export async function open(kv: QuorumKV, staleIfError?: string): Promise<Copy> {
  const changes: Copy["changes"] = [];
  const onChange = (values: ReadonlyMap<string, string>) => changes.push(new Map(values));
  return Object.assign(await mirror(kv, { ...flags, staleIfError, onChange }), { changes });
}

/** Returns the time until a condition holds, in ms. */
export async function until(world: World, isMet: () => boolean, maxMs = 60_000): Promise<number> {
  const startMs = Date.now();
  while (!isMet() && Date.now() - startMs < maxMs) await world.pause(50);
  return Date.now() - startMs;
}

export const faults: Readonly<Record<string, (world: World, id: string) => void>> = {
  hangs: (world, id) => world.strike(id, "silent"),
  crashes: (world, id) => world.strike(id, "dead"),
  "is cut off from its peers": isolateReplica,
  "restarts and orphans its sockets": (world, id) => world.restart(id),
};

export const isWatch = (url: URL): boolean => url.pathname.endsWith("/watch");

/** An error as the store sends it. */
export const refusal = (status: number, code: string, headers = {}): Promise<Response> =>
  Promise.resolve(
    Response.json(
      { code, status, detail: code, outcome: "not_applied", retryable: status >= 500 },
      { status, headers: { "Server-Timing": "edge;dur=0", ...headers } },
    ),
  );
