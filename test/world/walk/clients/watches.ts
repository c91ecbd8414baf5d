import { type Call, isOk, type Watch } from "../history.ts";
import type { Place, Scene } from "../scene.ts";
import { type Json, show, shownInJson } from "../shown.ts";
import { minute, second } from "../time.ts";
import type { Http } from "./http.ts";
import { allKeys } from "./values.ts";

/** Watches with server-sent events and with long polls. */
export class Watches {
  readonly #scene: Scene;
  readonly #http: Http;
  readonly #running = new Set<Promise<unknown>>();
  /** The revision up to which `catchUp` has fetched the changes. */
  #fetchedRevision = 0;
  #isStopping = false;

  constructor(scene: Scene, http: Http) {
    this.#scene = scene;
    this.#http = http;
  }

  async watch(at: Place): Promise<void> {
    const { dice } = this.#scene;
    if (this.#running.size >= 3) return;
    const isStream = dice.chance(60);
    const query = dice.pick([{}, {}, { prefix: "k/" }, { key: dice.pick(allKeys) }]);
    const seen = dice.pick(this.#scene.history.sightings.slice(-30))?.revision ?? 0;
    const watch = this.#newWatch(
      `watch ${this.#scene.nextId()} of ${show(query)}`,
      query,
      isStream && dice.chance(20) ? null : seen,
    );
    const forMs = dice.pick([
      10 * second,
      10 * second,
      minute,
      isStream ? 12 * minute : 30 * second,
    ]);
    this.#follow(at, watch, query, isStream, forMs);
  }

  /** Opens a stream for a key that nobody writes, and waits until its isolate asks for positions instead of calling. */
  async watchIdle(at: Place): Promise<void> {
    const { dice, history, world } = this.#scene;
    const query = { key: "idle" };
    const watch = this.#newWatch(`idle watch ${this.#scene.nextId()}`, query, null);
    this.#follow(at, watch, query, true, 4 * minute);
    await world.pause(dice.between(130 * second, 3 * minute));
    if (watch.endedMs === null) history.count("idle streams with a scoped token");
  }

  /** Watches all keys from the first revision, until `stop`. */
  watchAll(): void {
    this.#follow(
      this.#scene.rootPlace(),
      this.#newWatch("the watch of the whole walk", {}, 0),
      {},
      true,
      Infinity,
    );
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#running);
  }

  /** Fetches the changes of all keys since the last time, for the oracle. */
  async catchUp(): Promise<void> {
    for (let attempts = 0; attempts < 40; attempts++) {
      const watch = this.#newWatch(
        `the poll after ${this.#fetchedRevision}`,
        {},
        this.#fetchedRevision,
      );
      const call = await this.#poll(this.#scene.rootPlace(), watch, {}, 1, null);
      const revision = call.json?.compact_revision ?? watch.upTo;
      if (call.status === 410) this.#scene.see(revision);
      if (revision === watch.from || (isOk(call) && attempts > 1 && !this.#isStopping))
        attempts = Infinity;
      this.#fetchedRevision = Math.max(this.#fetchedRevision, revision);
    }
  }

  /** Keeps a watch open for some time, and reconnects as an EventSource does. */
  #follow(at: Place, watch: Watch, query: object, isStream: boolean, forMs: number): void {
    const { dice } = this.#scene;
    const endMs = this.#scene.nowMs + forMs;
    const isOver = (): boolean => this.#scene.nowMs > endMs || this.#isStopping;
    const follow = async (): Promise<void> => {
      for (let place = at; !isOver() && !watch.isCompacted; place = this.#scene.rootPlace()) {
        const isAnswered = isStream
          ? await this.#listen(place, watch, query, isOver)
          : (await this.#poll(place, watch, query, dice.pick([2, 30]))).status < 500;
        watch.endedMs = this.#scene.nowMs;
        if (watch.upTo === null) return;
        await this.#scene.world.pause(isAnswered ? dice.between(0, 300) : 3000);
      }
    };
    this.#scene.start(follow(), this.#running);
  }

  #newWatch(name: string, query: { key?: string; prefix?: string }, from: number | null): Watch {
    const covers = (key: string): boolean =>
      key === (query.key ?? key) && key.startsWith(query.prefix ?? "");
    const isForAllKeys = Object.keys(query).length === 0;
    const watch = {
      name,
      covers,
      isForAllKeys,
      events: [],
      began: this.#scene.nextMoment(),
      openedMs: this.#scene.nowMs,
      from,
      upTo: from,
      endedMs: null,
      isCompacted: false,
    };
    this.#scene.history.watches.push(watch);
    return watch;
  }

  #receive(watch: Watch, events: readonly Json[], upTo: number): void {
    if (upTo < (watch.upTo ?? 0))
      this.#scene.history.find("watch", `${watch.name} goes back from ${watch.upTo} to ${upTo}`);
    for (const event of events)
      watch.events.push({
        ...shownInJson(event),
        type: event.type,
        key: event.key,
        revision: event.revision,
        atMs: this.#scene.nowMs,
      });
    if (upTo !== watch.upTo) this.#scene.see(upTo);
    watch.upTo = upTo;
  }

  async #poll(at: Place, watch: Watch, query: object, wait: number, fault?: null): Promise<Call> {
    const call = await this.#http.send(at, {
      method: "GET",
      path: "/watch",
      query: { ...query, from: watch.upTo!, wait },
      fault,
    });
    if (isOk(call)) this.#receive(watch, call.json.events, call.json.revision);
    watch.isCompacted = call.status === 410;
    return call;
  }

  /** Reads server-sent events until the stream ends, or the client drops the connection. Returns false for an outage. */
  async #listen(at: Place, watch: Watch, query: object, isOver: () => boolean): Promise<boolean> {
    const headers = watch.upTo === null ? {} : { "Last-Event-ID": String(watch.upTo) };
    const start = {
      name: `${watch.name}: GET /watch`,
      isolate: this.#scene.isolateName(at),
      token: at.token,
      beganMs: this.#scene.nowMs,
      began: this.#scene.nextMoment(),
    };
    const search = new URLSearchParams(query as Record<string, string>);
    const response = await this.#scene.world.fetch(
      at.region,
      "GET",
      `/watch?${search.toString()}`,
      {
        isolate: at.isolate,
        headers: { ...headers, ...this.#http.authorization(at.token) },
      },
    );
    this.#scene.trace(
      () =>
        `${watch.name} after ${watch.upTo} at ${at.region} -> ${response.status} ${response.headers.get("KV-Served-By")}`,
    );
    this.#scene.history.count("requests");
    const { status } = response;
    this.#scene.history.calls.push({
      ...start,
      status,
      headers: response.headers,
      json: status === 200 ? null : await response.json(),
      endedMs: this.#scene.nowMs,
      ended: this.#scene.nextMoment(),
      isCancelled: false,
      text: "",
      bookmark: null,
    });
    watch.isCompacted = status === 410;
    if (status !== 200) {
      if (![401, 410, 503].includes(status))
        this.#scene.history.find("error", `${start.name} gets ${status}`);
      return status === 401;
    }
    if (watch.upTo === null) watch.openedMs = this.#scene.nowMs;
    await this.#readEvents(response, watch, isOver);
    at.token?.streams.push({ name: watch.name, untilMs: this.#scene.nowMs });
    return true;
  }

  async #readEvents(response: Response, watch: Watch, isOver: () => boolean): Promise<void> {
    let text = "";
    let events: Json[] = [];
    for await (const chunk of response.body!) {
      const blocks = (text + Buffer.from(chunk).toString()).split("\n\n");
      text = blocks.pop()!;
      for (const block of blocks) {
        const event = JSON.parse(/^data: (.*)$/m.exec(block)?.[1] ?? "null");
        const id = /^id: (\d+)$/m.exec(block)?.[1];
        if (event === null) continue;
        if (event.type !== "progress" || event.revision !== watch.upTo)
          this.#scene.trace(
            () => `  ${watch.name}: ${event.type} ${event.key ?? ""} ${event.revision}`,
          );
        watch.isCompacted = event.type === "compacted";
        if (watch.isCompacted) return;
        if (event.type !== "progress") events.push(event);
        if (id !== undefined) this.#receive(watch, events, Number(id));
        if (id !== undefined) events = [];
        if (events.length <= 1 && event.type !== "progress" && this.#scene.dice.chance(3)) return;
      }
      if (isOver()) break;
    }
  }
}
