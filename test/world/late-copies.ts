/** Holds back attempts of the client's requests, and delivers them after the state has changed again. */
import { Connection } from "../../src/client/connection.ts";
import { QuorumKVError } from "../../src/client/error.ts";
import { createId, type StoreRequest } from "../../src/client/request.ts";
import { namespaceOperations, storeOperations } from "../../src/protocol/operations.ts";
import { readOperations, type SampleRequest } from "../edge/access/sample-requests.ts";
import type { World } from "./world.ts";

/** A `held` attempt arrives only when it is delivered. A `lost` one arrives at once, and its response is lost. */
export type Fate = "held" | "lost";

export const fates: readonly (readonly Fate[])[] = [["held"], ["held", "held"], ["lost", "held"]];

/** Numbers the stores, since the clients of one process share what they know about a URL. */
let stores = 0;

/** The way from a client to the store, on which the first attempts of writes fail. */
export class DelayingLink {
  readonly url = `https://delayed-${++stores}.example`;
  readonly #world: World;
  readonly #fates: Fate[];
  readonly #held: (() => Promise<Response>)[] = [];

  constructor(world: World, given: readonly Fate[]) {
    this.#world = world;
    this.#fates = [...given];
  }

  readonly fetch = async (url: string, init: RequestInit = {}): Promise<Response> => {
    const send = (more?: RequestInit): Promise<Response> =>
      this.#world.fetch("enam", init.method!, url.slice(this.url.length), { ...init, ...more });
    const fate = init.method === "GET" ? undefined : this.#fates.shift();
    if (fate === undefined) return send();
    if (fate === "held") this.#held.push(() => send({ signal: null }));
    else await (await send()).text();
    throw new TypeError("the connection was lost");
  };

  async deliver(): Promise<void> {
    for (const send of this.#held.splice(0)) await (await send()).text();
  }
}

/** Samples that have an effect to repeat, unlike the usual ones. */
const strongerSamples: Readonly<Record<string, Partial<SampleRequest>>> = {
  import: { path: "/v1/ns/NS/import?replace=true&restore=r&piece=1" },
  createNamespace: { body: '{"history":"24h","placement":"advise"}' },
};

/** A sample of each operation of the API that may write. */
export const writeOperations: readonly SampleRequest[] = (await readOperations())
  .filter(({ method }) => method !== "GET" && method !== "HEAD")
  .map((each) => Object.assign(each, strongerSamples[each.id]));

const effects: Readonly<Record<string, readonly (string | undefined)[]>> = {
  ...storeOperations,
  ...namespaceOperations,
};

/** The change of the namespace between a call and its late copy. */
export const sequels = ["is changed", "is deleted", "has a new owner"] as const;

export interface Trial {
  readonly operation: SampleRequest;
  readonly fates: readonly Fate[];
  readonly sequel: (typeof sequels)[number];
  readonly delayMs: number;
  /** The header with the root token, if the store has one. */
  readonly headers: Readonly<Record<string, string>>;
}

const key = "/keys/cart%2F1";
const region = "/v1/left-regions/oc";

/**
 * Calls an operation on `shop`, reverses whatever it may have done, and then delivers its held attempts.
 *
 * @returns the states before and after the delivery; null if the client has not retried, so that its call has promised nothing.
 */
export async function tryLateCopies(
  world: World,
  trial: Trial,
): Promise<{ readonly before: string; readonly after: string } | null> {
  const { operation, sequel, delayMs, headers } = trial;
  const ask = (method: string, path: string, body?: string) =>
    world.ask("enam", method, path, { headers, body });
  const succeed = (method: string, path: string, body?: string) =>
    world.succeed("enam", method, path, { headers, body });
  async function readState(): Promise<string> {
    const { status, text } = await ask("GET", "/v1/ns/shop");
    const { history, placement } = JSON.parse(text);
    const paths = ["/keys?values=true", "/v1/left-regions", "/v1/ns"];
    const texts = await Promise.all(paths.map(async (path) => (await succeed("GET", path)).text));
    return JSON.stringify([status, history, placement, ...texts]);
  }

  await succeed("PUT", "/keys/other", "1");
  await succeed("DELETE", key);
  await world.pause(1000);
  const link = new DelayingLink(world, trial.fates);
  const result = await call(link, operation, headers);
  if (result instanceof QuorumKVError && result.code === "connection_failed") return null;

  const token = operation.id === "lock" ? await tokenIn(result) : undefined;
  if (token !== undefined) await succeed("DELETE", `/locks/cart%2F1?token=${Number(token)}`);
  if (sequel !== "is changed") await ask("DELETE", "/v1/ns/shop?confirm=shop");
  if (sequel !== "is deleted") {
    await succeed("PUT", "/v1/ns/shop", '{"history":"7h","placement":"auto"}');
    // A value would keep a late acquisition from its lock.
    if (token === undefined) await succeed("PUT", key, "later");
  }
  await succeed(
    (await succeed("GET", "/v1/left-regions")).text.includes('"oc"') ? "DELETE" : "PUT",
    region,
  );
  await world.pause(delayMs);
  const before = await readState();
  await link.deliver();
  return { before, after: await readState() };
}

/** After a lost response, the retry of an acquisition is refused, and names the token. */
const tokenIn = async (result: Response | QuorumKVError): Promise<unknown> =>
  result instanceof QuorumKVError
    ? result.details["own_token"]
    : (await result.json<{ token: number }>()).token;

/** Sends a sample as the client does, with the effect that the table of operations declares for it. */
function call(
  { url, fetch }: DelayingLink,
  { id, method, path: sample, body }: SampleRequest,
  headers: Trial["headers"],
): Promise<Response | QuorumKVError> {
  const [path, search] = sample.replaceAll("NS", "shop").split("?") as [string, string?];
  const namespace = path.startsWith("/v1/ns/shop") ? "shop" : null;
  const token = headers["Authorization"]?.replace("Bearer ", "");
  const effect = effects[id]?.[2] ?? "write";
  return new Connection({ url, fetch, token, warn() {} }, namespace)
    .send({
      method: method as StoreRequest["method"],
      path: path.replace(/^\/v1(\/ns\/shop)?/, ""),
      query: Object.fromEntries(new URLSearchParams(search)),
      headers: id === "lock" ? { "KV-Lock-Id": createId() } : {},
      body,
      isWrite: effect !== "read",
      isIdempotent: effect !== "write",
    })
    .catch((error: unknown) => {
      if (error instanceof QuorumKVError) return error;
      throw error;
    });
}
