import { endsWithError } from "../../../support/stream.ts";
import { bearer, rootToken } from "../../access-control.ts";
import type { PlannedFault } from "../../worker-request.ts";
import type { WorldRequest } from "../../world.ts";
import type { Dice } from "../dice.ts";
import type { Call, Token } from "../history.ts";
import type { Place, Scene } from "../scene.ts";
import { show } from "../shown.ts";
import { traceWaits } from "../waits.ts";

export interface ApiRequest {
  readonly method: string;
  readonly path: string;
  readonly query?: Record<string, string | number>;
  readonly headers?: Record<string, string>;
  readonly body?: string;
  /** The pause before each chunk of the response is read. */
  readonly slowMs?: number;
  /** Null for a request that must not be cancelled. By default, the plan of the walk decides. */
  readonly fault?: PlannedFault | null | undefined;
  /** Disconnects the client. */
  readonly signal?: AbortSignal;
}

type Reply = Pick<Call, "status" | "headers" | "text" | "isCancelled">;

/** The paths for which the access tokens of a walk have permissions. */
const keyPaths = /^\/(keys|txn|get|watch|leases|locks)\b/;

const tracedHeaders = [
  "KV-Served-By",
  "KV-Revision",
  "KV-Consistency",
  "KV-Staleness-Ms",
  "KV-Cache",
  "KV-Expires",
];

const shorten = (text: string): string =>
  text
    .replaceAll(/(~v\d+~){2,}/g, "$1…")
    .slice(0, 600)
    .trim();

/** Most requests have fewer than ten steps, and those that meet a failure have many. */
export const drawFault = (dice: Dice): PlannedFault => ({
  type: dice.pick(["cancel", "cancel", "disconnect"]),
  atStep: dice.between(1, dice.pick([2, 8, 8, 30])),
});

export const revisionOf = ({ headers }: Call): number | null =>
  headers.has("KV-Revision") ? Number(headers.get("KV-Revision")) : null;

/** Sends the requests of all clients, and records them in the history. */
export class Http {
  readonly #scene: Scene;
  /** The `KV-Sequence` of the last response. */
  sequence: number | null = null;
  /** For each of three read sessions, the response with its bookmark. */
  readonly sessions: (Call | null)[] = [null, null, null];

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  /** The header with the token of a request, if the store has access control. */
  authorization(token: Token | null): Record<string, string> {
    return this.#scene.plan.hasTokens ? bearer(token?.secret ?? rootToken).headers : {};
  }

  async send(at: Place, request: ApiRequest): Promise<Call> {
    const scene = this.#scene;
    const { method, path, headers = {}, body = "" } = request;
    const query = { ...request.query, ...(at.timeoutMs && { timeout: at.timeoutMs }) };
    const search = Object.entries(query).map(([name, value]) => `${name}=${value}`);
    const url = search.length > 0 ? `${path}?${search.join("&")}` : path;
    const token = keyPaths.test(path) ? at.token : null;
    const id = `#${scene.nextId()}`;
    const name = `${id} ${method} ${url}`;
    const isolate = scene.isolateName(at);
    const start = { name, isolate, token, beganMs: scene.nowMs, began: scene.nextMoment() };
    scene.trace(() => `${name} at ${isolate} ${token?.id ?? ""} ${show(headers)} ${shorten(body)}`);
    const init = {
      isolate: at.isolate,
      connections: at.connections,
      hasLocation: at.hasLocation ?? true,
      headers: { ...headers, ...this.authorization(token) },
      body: request.body ?? null,
    };
    const reply = await traceWaits(
      (line) => scene.trace(() => `    ${id} ${line}`),
      () =>
        request.slowMs
          ? this.#readSlowly(at, url, request, init)
          : this.#ask(at, url, request, init),
    );
    const bookmark = Number(reply.headers.get("KV-Bookmark")?.split(".")[2] ?? NaN);
    if (bookmark >= 0) scene.see(bookmark);
    const isJson = /^application\/(problem\+)?json/.test(reply.headers.get("Content-Type") ?? "");
    const call = {
      ...start,
      ...reply,
      endedMs: scene.nowMs,
      ended: scene.nextMoment(),
      json: isJson && reply.status > 0 && reply.text !== "" ? JSON.parse(reply.text) : null,
      bookmark: bookmark >= 0 ? bookmark : null,
    };
    scene.trace(() => `  ${id} -> ${describe(call)}`);
    this.#record(call);
    return call;
  }

  async #ask(at: Place, url: string, request: ApiRequest, init: WorldRequest): Promise<Reply> {
    const { dice, plan, world } = this.#scene;
    const { fault = dice.chance(plan.cancelPercent) ? drawFault(dice) : null } = request;
    const running = world.begin(at.region, request.method, url, { ...init, fault });
    request.signal?.addEventListener("abort", () => running.disconnect());
    const none = { status: 0, headers: new Headers(), text: "" };
    // A streamed response fails if its replica does.
    const response = await running.response.catch(() => none);
    return { ...(response ?? none), isCancelled: response === null };
  }

  async #readSlowly(
    at: Place,
    url: string,
    request: ApiRequest,
    init: WorldRequest,
  ): Promise<Reply> {
    const { world } = this.#scene;
    const { status, headers, body } = await world.fetch(at.region, request.method, url, init);
    let text = "";
    try {
      for await (const chunk of body ?? []) {
        text += Buffer.from(chunk).toString();
        await world.pause(request.slowMs!);
      }
    } catch {
      if (!endsWithError(text)) return { status: 0, headers, text, isCancelled: false };
    }
    return { status, headers, text, isCancelled: false };
  }

  #record(call: Call): void {
    const { dice, history } = this.#scene;
    const { status, headers, bookmark } = call;
    history.calls.push({ ...call, text: "", json: status >= 400 ? call.json : null });
    history.count("requests");
    if (call.isCancelled) history.count("cancelled requests");
    if (headers.get("KV-Cache") === "hit") history.count("cache hits");
    if (call.json?.code === "retry_after_restore") history.count("retries refused after a restore");
    if (headers.has("KV-Sequence")) this.sequence = Number(headers.get("KV-Sequence"));
    const session = dice.between(0, 9);
    if (
      session < this.sessions.length &&
      (bookmark ?? -1) > (this.sessions[session]?.bookmark ?? -1)
    )
      this.sessions[session] = call;
  }
}

function describe({ status, isCancelled, headers, bookmark, json, text }: Call): string {
  if (isCancelled) return "cancelled";
  const shown = tracedHeaders.flatMap((name) => headers.get(name) ?? []);
  const gist = json?.code ? `${json.code} ${json.outcome} ${json.detail}` : shorten(text);
  return `${status} b${bookmark} ${shown.join(" ")} ${gist}`;
}
