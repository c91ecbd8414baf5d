import { QuorumKV, QuorumKVError, type WriteOptions } from "../../../../src/client/index.ts";
import type { Answer, Attempt, Call } from "../history.ts";
import { expand } from "../markers.ts";
import type { Transaction } from "../model.ts";
import type { Place, Scene } from "../scene.ts";
import { rowsOf } from "../shown.ts";
import { second } from "../time.ts";
import { type ApiRequest, drawFault, type Http, revisionOf } from "./http.ts";
import { allKeys, counterKeys, lifetimeFields, valueKeys, type Values } from "./values.ts";
import { answerOfFailure, type Writer } from "./writer.ts";

/** Numbers the stores, since the clients of one process share what they know about a URL. */
let stores = 0;

const newUrl = (): string => `https://store-${++stores}.example`;

/** One method call of the client, with its requests. */
interface MethodCall<Result> {
  /** The return value, or the error. */
  readonly result: Result | QuorumKVError;
  readonly requests: readonly { readonly request: ApiRequest; readonly call: Call }[];
}

interface ClientWrite {
  readonly txn: Transaction;
  /** The answer lacks a revision if the method returns none. */
  readonly run: (kv: QuorumKV) => Promise<Omit<Answer, "revision"> & { revision?: number }>;
}

/** Uses the client of `src/client`, which retries by itself. The oracle checks what its methods return. */
export class Library {
  readonly #scene: Scene;
  readonly #http: Http;
  readonly #writer: Writer;
  readonly #values: Values;
  readonly #url = newUrl();

  constructor(scene: Scene, http: Http, writer: Writer, values: Values) {
    this.#scene = scene;
    this.#http = http;
    this.#writer = writer;
    this.#values = values;
  }

  async write(at: Place): Promise<void> {
    const { dice, history } = this.#scene;
    const options = {
      ...(dice.chance(30) && { idempotencyKey: `c${this.#scene.nextId()}` }),
      ...(dice.chance(20) && { timeout: dice.pick(["300ms", "2s", "30s"]) }),
    };
    const { txn, run } = dice.pick([() => this.#put(options), () => this.#increment(options)])();
    const { result, requests } = await this.#call(at, run);
    const last = requests.at(-1)?.call;
    if (last === undefined) {
      // A refused argument would silently take these writes out of the walk.
      if (result instanceof QuorumKVError && result.code === "bad_parameter") throw result;
      return;
    }
    this.#scene.countWrite(at);
    if (last.name.includes("time_floor=")) history.count("writes of the client with a time floor");
    for (const { request, call } of requests) this.#writer.noteStored(request, txn, call);
    if (result instanceof QuorumKVError && result.code === "bad_time_floor")
      history.find("client", `${last.name} fails: ${result.message}`);
    let answer: Attempt["answer"];
    if (!(result instanceof QuorumKVError)) answer = { revision: revisionOf(last), ...result };
    else if (result.code === last.json?.code && typeof answerOfFailure(last) === "object")
      answer = answerOfFailure(last);
    else answer = result.outcome === "unknown" ? "unknown" : "not_applied";
    // The application sees only the result of the method, which stands for all attempts.
    const earlier = answer === "not_applied" ? answer : "unknown";
    history.writes.push({
      txn,
      attempts: requests.map(({ call }) => ({ call, answer: call === last ? answer : earlier })),
    });
    if ("idempotencyKey" in options && !("timeout" in options))
      this.#checkPersistence(result, requests[0]!.call);
  }

  async read(at: Place): Promise<void> {
    const { dice, history } = this.#scene;
    const key = dice.pick(allKeys);
    const level = dice.pick(["linearizable", "bounded"] as const);
    const { result, requests } = await this.#call(at, (kv) =>
      (level === "bounded" ? kv.cached("2s") : kv).entry(key),
    );
    this.#checkPersistence(result, requests[0]!.call);
    const { call } = requests.at(-1)!;
    if (result instanceof QuorumKVError || call.bookmark === null) return;
    const rows = rowsOf(
      result === null ? [] : [{ ...result, name: key, create_revision: result.createRevision }],
    );
    history.reads.push({
      call,
      level,
      boundMs: 2 * second,
      bookmark: null,
      bypassesCache: false,
      past: null,
      covers: (each) => each === key,
      result: { revision: null, rows },
    });
  }

  #put(options: WriteOptions): ClientWrite {
    const put = this.#values.newPut(this.#scene.dice.pick(valueKeys), false);
    const { key, value, metadata, lifetime } = put;
    const ifRevision = this.#scene.dice.chance(30) ? (this.#values.etags.get(key) ?? 0) : null;
    return {
      txn: { if: ifRevision === null ? [] : [{ key, revision: ifRevision }], then: [put] },
      run: async (kv) => {
        const condition = ifRevision !== null && { ifRevision };
        const all = { ...options, ...lifetimeFields(lifetime), metadata, ...condition };
        const { revision, created } = await kv.put(key, expand(value), all);
        return { branch: "then", results: [Number(created)], revision, hasChanged: true };
      },
    };
  }

  #increment(options: WriteOptions): ClientWrite {
    const key = this.#scene.dice.pick(counterKeys);
    const by = this.#scene.dice.between(1, 9);
    return {
      txn: { if: [], then: [{ op: "increment", key, by }] },
      run: async (kv) => ({
        branch: "then",
        results: [await kv.increment(key, by, options)],
        hasChanged: true,
      }),
    };
  }

  /** Calls a method of a new client. Its first two connections can break, before or after the store has responded. */
  async #call<Result>(
    at: Place,
    run: (kv: QuorumKV) => Promise<Result>,
  ): Promise<MethodCall<Result>> {
    const { dice, history } = this.#scene;
    const store = at.isNew ? newUrl() : this.#url;
    const requests: Promise<{ request: ApiRequest; call: Call }>[] = [];
    const fetch = async (
      url: string,
      { method, headers, body, signal }: RequestInit = {},
    ): Promise<Response> => {
      const isBroken = requests.length < 2 && dice.chance(30);
      const request = {
        method: method!,
        path: url.slice(`${store}/v1/ns/shop`.length),
        headers: Object.fromEntries(headers as Headers),
        ...(body && { body: Buffer.from(body as string).toString() }),
        fault: isBroken ? drawFault(dice) : null,
        signal: signal!,
      };
      const sending = this.#http.send(
        requests.length === 0 ? at : { ...this.#scene.clientPlace(), token: at.token },
        request,
      );
      requests.push(sending.then((call) => ({ request, call })));
      const call = await sending;
      if (isBroken || call.status === 0) throw new TypeError("the connection was lost");
      return new Response(call.text || null, call);
    };
    const result = await run(
      new QuorumKV({ url: store, namespace: "shop", fetch, warn: () => {} }),
    ).catch((error: unknown) => {
      if (error instanceof QuorumKVError) return error;
      throw error;
    });
    history.count("calls of the client");
    if (requests.length > 1) history.count("retries of the client", requests.length - 1);
    return { result, requests: await Promise.all(requests) };
  }

  /** Without a fault of the store, two broken connections must not fail a call that is safe to retry. */
  #checkPersistence(result: unknown, first: Call): void {
    const { history, nowMs } = this.#scene;
    const hasGivenUp = result instanceof QuorumKVError && result.code === "connection_failed";
    if (hasGivenUp && nowMs - first.beganMs < 5 * second && history.isCalm(first.beganMs, nowMs))
      history.find("client", `${first.name} fails: ${result.message}`);
  }
}
