import type { PlannedFault } from "../../worker-request.ts";
import { type Call, isOk, type Read } from "../history.ts";
import type { Place, Scene } from "../scene.ts";
import { type Json, rowsOf, show, type Shown, shownInJson } from "../shown.ts";
import { hour, second } from "../time.ts";
import { type ApiRequest, type Http, revisionOf } from "./http.ts";
import { allKeys, valueKeys, type Values } from "./values.ts";

/** The consistency level of a read, and the earlier state that it asks for. */
export interface How {
  readonly level: Read["level"];
  readonly past: Read["past"];
  readonly boundMs?: number;
}

export const linearizable: How = { level: "linearizable", past: null };

/** An export, or the text of a backup. */
export interface Export {
  readonly lines: readonly string[];
  readonly revision: number;
}

/** The rows in the lines of an export. */
export const rowsOfExport = (lines: readonly string[]): Map<string, Shown> =>
  rowsOf(
    lines
      .slice(1, -1)
      .map((line) => JSON.parse(line))
      .map((item) =>
        Object.assign({ name: item.key, metadata: null, expires: null, lease: null }, item),
      ),
  );

/** Reads of keys, lists and exports at all consistency levels. */
export class Reads {
  readonly #scene: Scene;
  readonly #http: Http;
  readonly #values: Values;

  constructor(scene: Scene, http: Http, values: Values) {
    this.#scene = scene;
    this.#http = http;
    this.#values = values;
  }

  async read(at: Place): Promise<void> {
    const { dice } = this.#scene;
    const level = dice.pick([
      "linearizable",
      "linearizable",
      "bounded",
      "bounded",
      "session",
      "any",
    ] as const);
    const seen = dice.pick(this.#scene.history.sightings.slice(-dice.pick([10, 60, 500])));
    const hasPast =
      seen !== undefined && dice.chance(this.#scene.history.retentions.length > 0 ? 25 : 3);
    const atMs = Math.min(
      this.#scene.nowMs,
      (seen?.atMs ?? 0) - dice.between(-2000, 2000) * dice.pick([0.1, 1, 100]),
    );
    const how = {
      level,
      past: hasPast ? dice.pick([{ revision: seen.revision }, { atMs: Math.floor(atMs) }]) : null,
    };
    await dice.weighted<() => Promise<unknown>>([
      [10, () => this.get(at, how, dice.pick(allKeys))],
      [4, () => this.#getMany(at, how)],
      [4, () => this.list(at, how, dice.pick(["k/", "k/", "q/", ""]))],
      [2, () => this.#count(at, how)],
      [2, () => this.#stream(at, how, dice.chance(70))],
    ])();
  }

  /** Reads at one isolate often enough for its cache to renew itself. */
  async readOften(at: Place): Promise<void> {
    const { dice } = this.#scene;
    const how = {
      level: "bounded",
      past: null,
      boundMs: dice.pick([500, 2000, 5000, hour]),
    } as const;
    const gapMs = dice.pick([30, 200, 1000]);
    const reads: Promise<unknown>[] = [];
    for (let left = dice.between(8, 25); left > 0; left--) {
      reads.push(
        dice.chance(75)
          ? this.get(at, how, dice.pick(valueKeys.slice(0, 3)))
          : dice.chance(50)
            ? this.#getMany(at, how)
            : this.list(at, how, "k/"),
      );
      await this.#scene.world.pause(dice.between(0, 2 * gapMs));
    }
    await Promise.all(reads);
  }

  /** Sends a read and records it. `describe` gets a response that shows a state. */
  async send(
    at: Place,
    { level, past, boundMs = this.#scene.dice.pick([100, 500, 2000, 2000, 20_000, hour]) }: How,
    request: ApiRequest,
    describe: (call: Call) => Pick<Read, "covers" | "result">,
    bypassesCache = false,
  ): Promise<Call> {
    const session = this.#scene.dice.between(0, 2);
    const earlier = level === "session" ? this.#http.sessions[session]! : null;
    const query = {
      ...request.query,
      ...(level !== "linearizable" && { consistency: level }),
      ...(level === "bounded" && { max_staleness: `${boundMs}ms` }),
      ...(past !== null && ("revision" in past ? past : { at: (past.atMs / second).toFixed(3) })),
    };
    const headers = {
      ...request.headers,
      ...(earlier && { "KV-Bookmark": earlier.headers.get("KV-Bookmark")! }),
    };
    const call = await this.#http.send(at, { ...request, query, headers });
    const hasState =
      isOk(call) ||
      (call.status === 404 && call.json?.code !== "namespace_not_found" && call.bookmark !== null);
    const described = hasState ? describe(call) : { covers: () => false, result: null };
    const bookmark = earlier?.bookmark ?? null;
    this.#scene.history.reads.push({
      call: { ...call, text: "" },
      level,
      boundMs,
      bookmark,
      bypassesCache,
      past,
      ...described,
    });
    if (call.json?.code === "bad_bookmark" && this.#http.sessions[session] === earlier)
      this.#http.sessions[session] = null;
    else if (
      earlier !== null &&
      call.bookmark! > (this.#http.sessions[session]?.bookmark ?? Infinity)
    )
      this.#http.sessions[session] = call;
    return call;
  }

  get(at: Place, how: How, key: string): Promise<Call> {
    const { dice } = this.#scene;
    const method = dice.chance(15) ? "HEAD" : "GET";
    const replica =
      how.level !== "linearizable" && dice.chance(4) ? `/replicas/${dice.between(1, 4)}` : "";
    const describe = (call: Call): Pick<Read, "covers" | "result"> => {
      const covers = (each: string): boolean => each === key;
      if (call.status === 404)
        return { covers, result: { revision: revisionOf(call), rows: new Map() } };
      const number = (name: string): number | null =>
        call.headers.has(name) ? Number(call.headers.get(name)) : null;
      const shown = shownInJson({
        value: method === "GET" ? call.text : undefined,
        metadata: JSON.parse(call.headers.get("KV-Metadata") ?? "null"),
        revision: number("KV-Revision"),
        create_revision: number("KV-Create-Revision"),
        version: number("KV-Version"),
        expires: number("KV-Expires"),
        lease: call.headers.get("KV-Lease"),
      });
      if (how.past === null) this.#values.etags.set(key, shown.revision!);
      return { covers, result: { revision: null, rows: new Map([[key, shown]]) } };
    };
    const request = { method, path: `${replica}/keys/${key}`, slowMs: dice.chance(3) ? 3000 : 0 };
    return this.send(at, how, request, describe, replica !== "");
  }

  #getMany(at: Place, how: How, fault?: PlannedFault | null): Promise<Call> {
    const keys = this.#scene.dice.pick([valueKeys.slice(0, 3), ["k/a", "n/b", "l/a"], allKeys]);
    return this.send(
      at,
      how,
      { method: "POST", path: "/get", body: show({ keys }), fault },
      ({ json }) => ({
        covers: (key) => keys.includes(key),
        result: {
          revision: json.revision,
          rows: rowsOf((json.keys as Json[]).filter(({ found }) => found)),
        },
      }),
    );
  }

  async list(at: Place, how: How, prefix: string): Promise<void> {
    const { dice } = this.#scene;
    const isReverse = dice.chance(20);
    const limit = dice.pick([prefix === "" ? 6 : 2, 1000, 1000]);
    const query = {
      prefix,
      limit,
      ...(dice.chance(60) && { values: 1 }),
      ...(isReverse && { reverse: 1 }),
    };
    const isBefore = (a: string, b: string): boolean => (isReverse ? a > b : a < b);
    let previous: Call | null = null;
    for (let pages = 0; pages < 4; pages++) {
      const after: string | undefined = previous?.json.keys.at(-1).name;
      // A cursor names a revision if the namespace keeps history. Such a page is a read of the past.
      const pinned: number | undefined = previous?.json.revision;
      const request: ApiRequest = {
        method: "GET",
        path: "/keys",
        query: { ...query, ...(previous && { cursor: previous.json.cursor }) },
      };
      const call = await this.send(at, how, request, ({ json }) => {
        const names = (json.keys as Json[]).map(({ name }) => name as string);
        if (names.some((name, i) => i > 0 && !isBefore(names[i - 1]!, name)))
          this.#scene.history.find("read", `a list has the order ${names.join()}`);
        const covers = (key: string): boolean =>
          key.startsWith(prefix) &&
          (after === undefined || isBefore(after, key)) &&
          (json.list_complete || !isBefore(names.at(-1)!, key));
        return { covers, result: { revision: json.revision, rows: rowsOf(json.keys) } };
      });
      if (pinned !== undefined && (!isOk(call) || call.json.revision === pinned))
        Object.assign(
          this.#scene.history.reads.findLast((read) => read.call.name === call.name)!,
          { past: { revision: pinned }, level: "any" },
        );
      else if (pinned !== undefined && how.past !== null)
        this.#scene.history.find("read", `${call.name} leaves revision ${pinned}`);
      if (!isOk(call) || call.json.list_complete) return;
      previous = call;
      await this.#scene.world.pause(dice.pick([0, 0, 2000]));
    }
  }

  #count(at: Place, how: How): Promise<Call> {
    const prefix = this.#scene.dice.pick(["", "k/", "a/"]);
    return this.send(
      at,
      how,
      { method: "GET", path: "/keys", query: { prefix, count: 1 } },
      ({ json }) => ({
        covers: (key) => key.startsWith(prefix),
        result: { revision: json.revision, rows: json.count },
      }),
    );
  }

  /** A linearizable read that is not slow, by which a check measures the store. */
  probe(at: Place, fault: PlannedFault | null = null): Promise<Call> {
    return this.#getMany(at, linearizable, fault);
  }

  /** Returns null if the export has failed. */
  async export(at: Place): Promise<Export | null> {
    const call = await this.#stream(at, linearizable, true);
    const lines = completeLines(call);
    return lines && { lines, revision: JSON.parse(lines.at(-1)!).revision };
  }

  /** An export, or a streamed list. */
  #stream(at: Place, how: How, isExport: boolean): Promise<Call> {
    const request = isExport
      ? { path: "/export" }
      : { path: "/keys", query: { values: 1 }, headers: { Accept: "application/x-ndjson" } };
    const describe = (call: Call): Pick<Read, "covers" | "result"> => {
      const lines = completeLines(call);
      if (lines === null) return { covers: () => false, result: null };
      const rows = isExport
        ? rowsOfExport(lines)
        : rowsOf(lines.slice(0, -1).map((line) => JSON.parse(line)));
      this.#scene.hold(show([...rows.values()]), 0);
      return { covers: () => true, result: { revision: JSON.parse(lines.at(-1)!).revision, rows } };
    };
    return this.send(
      at,
      how,
      { method: "GET", slowMs: this.#scene.dice.pick([0, 0, 1500]), ...request },
      describe,
      true,
    );
  }
}

/** Returns the lines of a streamed response; null if its last line is missing. */
const completeLines = ({ text }: Call): string[] | null =>
  /"done":true.*\n$/.test(text.slice(-200)) ? text.trim().split("\n") : null;
