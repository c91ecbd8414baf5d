import { Random } from "../../../src/raft/random.ts";
import {
  everyKey,
  type Keys,
  keys,
  type Need,
  oneKey,
  overlap,
  prefixEnds,
} from "./token-model.ts";

/** A request to a path below the namespace, or to any path, with the rights that it needs. */
export interface ModelRequest {
  readonly method: string;
  readonly path: string;
  /** True if the path is complete. `NS` stands for the namespace. */
  readonly isAbsolute?: boolean;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  /** True if the token may be for other namespaces: the response then has only these. */
  readonly isForAnyToken?: boolean;
  /** "root" if only a root token may do it. */
  readonly needs: readonly Need[] | "root";
  /** Another right that suffices as well. */
  readonly orNeeds?: Need;
}

/** The objects of the requests. */
export interface Known {
  readonly lease: string;
  readonly revision: number;
  /** The id of a backup. */
  readonly backup: string;
  /** The revision that created a key: the token of a lock. */
  createdAt(key: string): number;
}

/** An idempotency key. */
export const nameOf = (number: number): string => `job-${number}`;

const prefixes = Object.keys(prefixEnds);
const bounds = [...keys, ...prefixes, "a0", "b", "å", "\ue000", "\u{10000}", "😁", "a/\0"];

const rebuildBody = JSON.stringify({
  survivor: "9",
  lost: ["1"],
  confirm: "I accept that acknowledged writes may be lost",
});
const tokenBody = JSON.stringify({ namespaces: ["*"], prefixes: [""], can: ["read"], ttl: "1h" });

/** Generates valid requests for all operations that need a token. */
export class RandomRequests {
  readonly #random: Random;
  /** Prefixes of the token. Most requests are for its keys, since others are refused. */
  readonly favored: readonly string[];

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.favored = this.chance(20) ? [""] : this.many(1, 3, () => this.pick(prefixes));
  }

  between(min: number, max: number): number {
    return this.#random.between(min, max);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.between(0, choices.length - 1)]!;
  }

  /** Returns true with a probability of `percent`. */
  chance(percent: number): boolean {
    return this.between(1, 100) <= percent;
  }

  many<T>(least: number, most: number, make: () => T): T[] {
    return Array.from({ length: this.between(least, most) }, make);
  }

  next(known: Known): ModelRequest {
    const weighted = [
      [1, () => this.#readKey(known)],
      [1, () => this.#keyHistory()],
      [2, () => this.#writeKey(known)],
      [3, () => this.#list()],
      [2, () => this.#deleteRange()],
      [3, () => this.#transaction(known)],
      [1, () => this.#append()],
      [1, () => this.#getMany()],
      [2, () => this.#watch(known)],
      [1, () => this.#lock(known)],
      [1, () => this.#lease(known)],
      [1, () => this.#wholeNamespace()],
      [1, () => this.#backup(known)],
      [2, () => this.#administration()],
    ] as const;
    const make = this.pick(
      weighted.flatMap(([weight, each]) => Array.from({ length: weight }, () => each)),
    );
    return make();
  }

  #key(): string {
    const own = keys.filter((key) => this.favored.some((prefix) => key.startsWith(prefix)));
    return this.pick(own.length > 0 && this.chance(85) ? own : keys);
  }

  #prefix(): string {
    return this.pick(this.chance(80) ? this.favored : prefixes);
  }

  #keyPath(key: string): string {
    const replica = this.chance(15) ? "/replicas/1" : "";
    return `${replica}/keys/${encodeURIComponent(key)}`;
  }

  #readKey({ revision }: Known): ModelRequest {
    const key = this.#key();
    const query = this.pick(["", "", `?revision=${this.between(1, revision)}`, "?consistency=any"]);
    return {
      method: this.pick(["GET", "HEAD"]),
      path: this.#keyPath(key) + query,
      headers: this.pick<Record<string, string>>([
        {},
        {},
        { "If-None-Match": `"${this.between(1, revision)}"` },
        { "If-Match": `"${this.between(1, revision)}"` },
      ]),
      needs: [["read", oneKey(key)]],
    };
  }

  #keyHistory(): ModelRequest {
    const key = this.#key();
    return {
      method: "GET",
      path: `/history/${encodeURIComponent(key)}${this.pick(["", "?limit=1"])}`,
      needs: [["read", oneKey(key)]],
    };
  }

  #writeKey(known: Known): ModelRequest {
    const key = this.#key();
    const headers = {
      ...(this.chance(25) ? { "Idempotency-Key": this.#name() } : {}),
      ...this.pick<Record<string, string>>([
        {},
        {},
        { "If-None-Match": "*" },
        { "If-Match": `"${known.createdAt(key)}", "1"` },
      ]),
    };
    if (this.chance(30)) {
      return {
        method: "DELETE",
        path: this.#keyPath(key),
        headers,
        needs: [["write", oneKey(key)]],
      };
    }
    const hasLease = this.chance(10);
    const query = hasLease ? `?lease=${known.lease}` : this.pick(["", "?ttl=1h"]);
    const needs: Need[] = [["write", hasLease ? everyKey : oneKey(key)]];
    return { method: "PUT", path: this.#keyPath(key) + query, headers, body: "own", needs };
  }

  #name(): string {
    return nameOf(this.between(0, 60));
  }

  /** Generates `prefix`, `start`, `end` and `cursor`, with the keys that they select together. */
  #range(names: readonly string[], percent: number) {
    const query = new URLSearchParams();
    let range: Exclude<Keys, "any"> = ["", null];
    for (const name of names) {
      if (!this.chance(percent)) continue;
      const prefix = this.#prefix();
      const from = this.chance(50) ? this.#key() : this.pick(bounds);
      const to = this.chance(20) ? null : this.pick(bounds);
      const cursor = Buffer.from(JSON.stringify([1, from, to])).toString("base64url");
      const text = { prefix, start: from, end: to ?? "", cursor }[name]!;
      if (name === "end" && to === null) continue;
      query.set(name, text);
      const selected: Record<string, Exclude<Keys, "any">> = {
        prefix: [prefix, prefixEnds[prefix]!],
        start: [from, null],
        end: ["", to],
        cursor: [from, to],
      };
      range = overlap(range, selected[name]!);
    }
    return { query, range };
  }

  #list(): ModelRequest {
    const isStream = this.chance(15);
    const names = ["prefix", "start", "end", ...(isStream ? [] : ["cursor"])];
    const { query, range } = this.#range(names, 45);
    if (this.chance(50)) query.set("values", "");
    if (!isStream && this.chance(20)) {
      query.delete("values");
      query.set("count", "");
    } else if (!isStream) {
      if (this.chance(40)) query.set("limit", String(this.between(1, 3)));
      if (this.chance(30)) query.set("delimiter", this.pick(["/", "~", "a"]));
      if (this.chance(30)) query.set("reverse", "");
    }
    return {
      method: isStream || this.chance(90) ? "GET" : "HEAD",
      path: `/keys?${query.toString()}`,
      headers: isStream ? { Accept: "application/x-ndjson" } : {},
      needs: [["read", range]],
    };
  }

  #deleteRange(): ModelRequest {
    const { query, range } = this.#range(["start", "end"], 50);
    const prefix = this.chance(30) ? "" : this.#prefix();
    query.set(prefix === "" ? "all" : "prefix", prefix);
    if (this.chance(30)) query.set("limit", "1");
    const needs: Need[] = [["write", overlap(range, [prefix, prefixEnds[prefix]!])]];
    return { method: "DELETE", path: `/keys?${query.toString()}`, needs };
  }

  #transaction(known: Known): ModelRequest {
    const needs: Need[] = [];
    const condition = (): object => {
      const key = this.#key();
      needs.push(["read", oneKey(key)]);
      return this.pick([
        { key, exists: this.chance(50) },
        { key, value: "own" },
        { key, revision: this.between(0, known.revision) },
        { key, create_revision: known.createdAt(key) },
      ]);
    };
    const operation = (): object => {
      const key = this.#key();
      const op = this.pick(["get", "get", "put", "delete", "delete_prefix", "increment", "touch"]);
      const hasLease = (op === "put" || op === "touch") && this.chance(15);
      let prefix = this.#prefix();
      while (prefix === "") prefix = this.#prefix();
      if (op === "get" || op === "increment") needs.push(["read", oneKey(key)]);
      if (op === "delete_prefix") needs.push(["write", [prefix, prefixEnds[prefix]!]]);
      else if (op !== "get") needs.push(["write", hasLease ? everyKey : oneKey(key)]);
      if (op === "delete_prefix") return { op, prefix };
      // An error beyond the limit has the present value.
      if (op === "increment") return { op, key, ...(this.chance(30) ? { max: 0 } : {}) };
      const value = op === "put" ? { value: "own" } : {};
      return { op, key, ...value, ...(hasLease ? { lease: known.lease } : {}) };
    };
    const listed = (): object => {
      const key = this.chance(50) ? this.#key() : this.#prefix();
      const end = (this.chance(60) ? prefixEnds[key] : null) ?? this.pick(bounds);
      needs.push(["read", [key, end]]);
      return { key, listed: { end, count: this.between(0, 2), revision: known.revision } };
    };
    const hasList = this.chance(20);
    const body = {
      if: hasList ? [listed()] : this.many(0, 1, condition),
      then: this.many(0, 2, operation),
      ...(!hasList && this.chance(50) ? { else: this.many(0, 2, operation) } : {}),
    };
    const isRecorded = this.chance(20);
    // Its result is stored.
    if (isRecorded) needs.push(["write", "any"]);
    return {
      method: "POST",
      path: "/txn",
      body: JSON.stringify(body),
      headers: isRecorded ? { "Idempotency-Key": this.#name() } : {},
      needs: needs.length === 0 ? [["read", "any"]] : needs,
    };
  }

  #append(): ModelRequest {
    const prefix = this.pick(["a/", "a/b/", "\uffff"]);
    const range: Keys = [prefix, prefixEnds[prefix]!];
    const rights = { needs: [["write", range]], orNeeds: ["append", range] } as const;
    const body = JSON.stringify({ then: [{ op: "append", prefix, value: "own" }] });
    return this.chance(30)
      ? { method: "POST", path: "/txn", body, ...rights }
      : {
          method: "POST",
          path: `/append?prefix=${encodeURIComponent(prefix)}`,
          body: "own",
          ...rights,
        };
  }

  #getMany(): ModelRequest {
    const wanted = this.many(1, 3, () => this.#key());
    return {
      method: "POST",
      path: "/get",
      body: JSON.stringify({ keys: wanted }),
      needs: wanted.map((key) => ["read", oneKey(key)] as const),
    };
  }

  #watch({ revision }: Known): ModelRequest {
    const key = this.#key();
    const prefix = this.#prefix();
    const [selected, range] = this.pick<readonly [string, Keys]>([
      ["", everyKey],
      [`key=${encodeURIComponent(key)}&`, oneKey(key)],
      [`prefix=${encodeURIComponent(prefix)}&`, [prefix, prefixEnds[prefix]!]],
      [`prefix=${encodeURIComponent(prefix)}&`, [prefix, prefixEnds[prefix]!]],
    ]);
    const from = this.pick([0, this.between(0, revision)]);
    return {
      method: "GET",
      path: `/watch?${selected}wait=0&from=${from}`,
      needs: [["watch", range]],
    };
  }

  #lock(known: Known): ModelRequest {
    const key = this.#key();
    const method = this.pick(["POST", "PUT", "DELETE", "DELETE"]);
    const query = method === "POST" ? "ttl=1h" : `token=${known.createdAt(key)}`;
    const isRecorded = method !== "PUT" && this.chance(20);
    return {
      method,
      path: `/locks/${encodeURIComponent(key)}?${query}`,
      headers: isRecorded ? { "Idempotency-Key": this.#name() } : {},
      ...(method === "POST" ? { body: "own" } : {}),
      needs: [["write", oneKey(key)]],
    };
  }

  #lease({ lease }: Known): ModelRequest {
    const path = `/leases/${lease}`;
    return this.pick<ModelRequest>([
      { method: "POST", path: "/leases?ttl=1h", needs: [["write", everyKey]] },
      { method: "GET", path, needs: [["read", everyKey]] },
      { method: "PUT", path, needs: [["write", everyKey]] },
      { method: "DELETE", path, needs: [["write", everyKey]] },
    ]);
  }

  #wholeNamespace(): ModelRequest {
    const line = JSON.stringify({ key: this.#key(), value: "own" });
    const head = '{"format":"quorumkv-export","version":1,"namespace":"x","revision":1}';
    const file = `${head}\n${line}\n{"done":true,"count":1,"revision":1}\n`;
    return this.pick<ModelRequest>([
      { method: "GET", path: "/export", needs: [["read", everyKey]] },
      { method: "POST", path: "/import?overwrite", body: file, needs: [["write", everyKey]] },
      { method: "POST", path: "/import?replace", body: file, needs: [["write", everyKey]] },
      { method: "GET", path: "/history", needs: [["read", "any"]] },
      { method: "GET", path: "", needs: [["read", "any"]], orNeeds: ["admin", everyKey] },
      {
        method: "GET",
        path: "/readyz?verbose&ns=NS",
        isAbsolute: true,
        needs: [["read", "any"]],
        orNeeds: ["monitor", "any"],
      },
      {
        method: "GET",
        path: "/metrics?ns=NS",
        isAbsolute: true,
        needs: [["admin", everyKey]],
        orNeeds: ["monitor", everyKey],
      },
      {
        method: "GET",
        path: "/v1/status?prefix=NS",
        isAbsolute: true,
        needs: [["admin", everyKey]],
        orNeeds: ["monitor", everyKey],
        isForAnyToken: true,
      },
    ]);
  }

  #backup({ backup }: Known): ModelRequest {
    const admin: Need[] = [["admin", everyKey]];
    const read: Need[] = [["read", everyKey]];
    const path = `/backups/${backup}`;
    const restore = `/import?replace&restore=${this.#name()}&piece=1&backup=NS/${backup}`;
    return this.pick<ModelRequest>([
      { method: "GET", path: "/v1/backups", isAbsolute: true, needs: admin, isForAnyToken: true },
      { method: "GET", path: "/backups", needs: read },
      { method: "POST", path: "/backups", needs: admin },
      { method: "GET", path, needs: read },
      // It is complete, so this changes nothing.
      { method: "POST", path, needs: admin },
      // Later requests need the backup, so this names another one.
      { method: "DELETE", path: `${path}0`, needs: admin },
      { method: "GET", path: `${path}/0001.ndjson.gz`, needs: read },
      { method: "POST", path: restore, needs: [...read, ["write", everyKey]] },
    ]);
  }

  #administration(): ModelRequest {
    const admin: Need[] = [["admin", everyKey]];
    return this.pick<ModelRequest>([
      { method: "PUT", path: "/history?keep=1h", needs: admin },
      { method: "DELETE", path: "/history", needs: admin },
      {
        method: this.pick(["GET", "HEAD"]),
        path: "/cluster",
        needs: admin,
        orNeeds: ["monitor", everyKey],
      },
      { method: "GET", path: "/cluster/top", needs: admin },
      { method: "GET", path: "/cluster/members", needs: admin },
      // There is no replica 9, so these change nothing.
      { method: "DELETE", path: "/cluster/members/9", needs: admin },
      { method: "POST", path: "/cluster/members", body: '{"replaces":"9"}', needs: admin },
      { method: "POST", path: "/cluster/leader", body: '{"replica":"9"}', needs: admin },
      // There is no better region than that of the only replica.
      { method: "POST", path: "/cluster/check", needs: admin },
      { method: "POST", path: "/cluster/optimize", needs: admin },
      { method: "POST", path: "/cluster/rebuild", body: rebuildBody, needs: admin },
      { method: "POST", path: "/compact", needs: admin },
      { method: "PUT", path: "", needs: admin },
      // Without a confirmation it changes nothing.
      { method: "DELETE", path: "", needs: admin },
      { method: "GET", path: "/v1/ns", isAbsolute: true, needs: admin, isForAnyToken: true },
      { method: "GET", path: "/v1/tokens", isAbsolute: true, needs: "root" },
      { method: "POST", path: "/v1/tokens", isAbsolute: true, body: tokenBody, needs: "root" },
      { method: "DELETE", path: "/v1/tokens/some-id", isAbsolute: true, needs: "root" },
      { method: "GET", path: "/v1/left-regions", isAbsolute: true, needs: "root" },
      { method: "PUT", path: "/v1/left-regions/weur", isAbsolute: true, needs: "root" },
      { method: "DELETE", path: "/v1/left-regions/weur", isAbsolute: true, needs: "root" },
    ]);
  }
}
