/**
 * Random requests with random tokens. Each token works in two stores that are equal in what it may
 * see and differ in everything else: if all responses are the same, it learns nothing else, neither
 * from values nor from counts, cursors, errors or headers. SEED=17 repeats one walk. .ci/soak runs
 * SEARCHES=300.
 */
import { gunzipSync } from "node:zlib";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { operations } from "../../../src/edge/api-docs/operations.ts";
import type { Row } from "../../../src/kv/table.ts";
import { startMs } from "../store-under-test.ts";
import { GuardedStore } from "./guarded-store.ts";
import { type ModelRequest, nameOf, RandomRequests } from "./random-requests.ts";
import {
  allRights,
  isAllowed,
  keys,
  keysIn,
  markOf,
  mayWrite,
  sees,
  type Token,
} from "./token-model.ts";

const firstSeed = Number(process.env["SEED"] ?? 1);
const walks = Number(process.env["SEARCHES"] ?? (process.env["SEED"] === undefined ? 4 : 1));
const requestsPerWalk = 50;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: startMs });
});
afterEach(() => {
  vi.useRealTimers();
});

function send(store: GuardedStore, token: string, request: ModelRequest): Promise<Response> {
  const { method, path, isAbsolute = false, headers = {}, body } = request;
  const sent = { token, headers, ...(body === undefined ? {} : { body }) };
  const target = path.replace("NS", store.namespace);
  return isAbsolute ? store.fetch(method, target, sent) : store.send(method, target, sent);
}

/** The cursor of a check is JSON in base64url. It begins with the namespace, and has the random id of its scan. */
const decodeCheckCursor = (content: string): string =>
  content.replace(/(?<="cursor":")eyJuYW1lc3BhY2Ui[\w-]+/, (cursor) =>
    Buffer.from(cursor, "base64url")
      .toString()
      .replace(/"scan":"[^"]+"/, ""),
  );

/** Describes a response, without the parts that differ between equal stores. */
async function describe(store: GuardedStore, response: Response): Promise<string> {
  const headers = [...response.headers].filter(([name]) => name !== "server-timing");
  const isFile = response.headers.get("Content-Type") === "application/gzip";
  const body = Buffer.from(await response.arrayBuffer());
  const content = (isFile ? gunzipSync(body) : body).toString();
  const text = [response.status, JSON.stringify(headers), decodeCheckCursor(content)].join("\n");
  // An admin may see the size and the hash of all data in the status of a replica, and those of backups.
  const sizes =
    /"(?:stateHash|sha256|bytes|\w*Bytes)": ?[^,\n}]+|"count":\d+(?=,"bytes")|_bytes\{[^}]+\} \d+/g;
  // The lease of a lock is `LOCK.HOLDER.TOKEN`, and a holder without a KV-Lock-Id gets a random name.
  const holders = /(?<=[\w-]{22}\.)[\w-]{22}(?=\.\d)/g;
  return text.replaceAll(holders, "HOLDER").replaceAll(store.namespace, "NS").replaceAll(sizes, "");
}

const rowsOf = (store: GuardedStore): ReadonlyMap<string, Row | null> => {
  const { table } = store.storeOf(store.namespace).storage.state;
  return new Map(keys.map((key) => [key, table.get(key)]));
};

const patterns = operations.map(({ id, method, path }) => {
  const pattern = path.replace("/v1/ns/{namespace}", "").replaceAll(/\{\w+\}/g, "[^/]+");
  return { id, method, pattern: new RegExp(`^${pattern}(?:\\?|$)`) };
});

/** The id of the operation that a request stands for. */
function operationOf({ method, path }: ModelRequest): string {
  const sameAs = method === "HEAD" ? "GET" : method;
  return patterns.find((each) => each.method === sameAs && each.pattern.test(path))!.id;
}

class Walk {
  readonly #random: RandomRequests;
  readonly #stores = [new GuardedStore(), new GuardedStore()] as const;
  readonly #token: Token;
  /** The same token, for each store. */
  readonly #tokens: string[] = [];
  /** Of another client, for all keys. */
  readonly #otherTokens: string[] = [];
  #lease = "";
  #backup = "";
  #disturbances = 0;
  /** The operations that the token could and could not do. */
  readonly allowed: string[] = [];
  readonly refused: string[] = [];

  constructor(seed: number) {
    this.#random = new RandomRequests(seed);
    const can = allRights.filter(() => this.#random.chance(75));
    const isForAll = this.#random.favored.includes("");
    // These rights are useless for a part of the keys, so such a token needs another one.
    const others = allRights.filter((right) => isForAll || !["admin", "monitor"].includes(right));
    if (!can.some((right) => others.includes(right))) can.push(this.#random.pick(others));
    this.#token = {
      prefixes: this.#random.favored,
      can: new Set(can),
      isForNamespace: this.#random.chance(95),
    };
  }

  async run(): Promise<void> {
    await this.#prepare();
    for (let i = 0; i < requestsPerWalk; i++) {
      if (this.#random.chance(40)) await this.#disturb();
      const request = this.#random.next({
        lease: this.#lease,
        revision: this.#revision,
        backup: this.#backup,
        createdAt: (key) => this.#createdAt(key),
      });
      try {
        await this.#check(request);
      } catch (error) {
        const token = JSON.stringify({ ...this.#token, can: [...this.#token.can] });
        const message = `request ${i}: ${JSON.stringify(request)} with ${token}`;
        throw new Error(`${message}: ${String(error)}`, { cause: error });
      }
    }
  }

  async #prepare(): Promise<void> {
    const { prefixes, can, isForNamespace } = this.#token;
    const keepsHistory = this.#random.chance(50);
    for (const [i, store] of this.#stores.entries()) {
      for (const name of [`others-${i}`, store.namespace]) {
        const created = await store.fetch("PUT", `/v1/ns/${name}`);
        if (!created.ok) throw new Error(await created.text());
      }
      const namespaces = [isForNamespace ? store.namespace : "elsewhere"];
      const { token } = await store.createToken({ namespaces, prefixes, can: [...can] });
      this.#tokens.push(token);
      this.#otherTokens.push(await store.tokenFor(["read", "write"]));
      if (keepsHistory) await store.send("PUT", "/history?keep=1h");
      const granted = await store.send("POST", "/leases?ttl=10h");
      const { lease } = await granted.json<{ readonly lease: string }>();
      this.#lease = lease;
      // The release of a lock would end its lease if that had no other keys.
      await store.send("PUT", `/keys/other?lease=${this.#lease}`, { body: "1" });
    }
    for (let i = 0; i < 12; i++) await this.#disturb();
    for (const store of this.#stores) {
      const created = await store.send("POST", "/backups");
      this.#backup = (await created.json<{ id: string }>()).id;
    }
  }

  get #revision(): number {
    const [store] = this.#stores;
    return store.storeOf(store.namespace).driver.machine.state.revision;
  }

  /** Only of keys whose existence the token may know, so that the requests to both stores are equal. */
  #createdAt(key: string): number {
    if (sees(this.#token, key) === "nothing") return 1;
    return rowsOf(this.#stores[0]).get(key)?.createRevision ?? 1;
  }

  /** Lets another client write one revision: the same where the token sees it, and else not. */
  async #disturb(): Promise<void> {
    const random = this.#random;
    const key = random.pick(keys);
    const visibility = sees(this.#token, key);
    const hidden = keys.filter((each) => sees(this.#token, each) === "nothing");
    const lease = random.chance(30) ? { lease: this.#lease } : {};
    const number = this.#disturbances++;
    for (const [i, store] of this.#stores.entries()) {
      const written = visibility === "nothing" ? random.pick(hidden) : key;
      const text = visibility === "everything" ? "" : "x".repeat(i * 9);
      const value = `${text}${number}${markOf(keys.indexOf(written))}`;
      const then: object[] = [{ op: "put", key: written, value, ...lease }];
      const others = visibility === "nothing" ? hidden.filter((each) => each !== written) : [];
      if (others.length > 0 && random.chance(50)) {
        then.push({ op: "delete", key: random.pick(others) });
      }
      // The token must not find out which names are in use.
      const isRecorded = visibility === "nothing" && random.chance(40);
      const headers = isRecorded ? { "Idempotency-Key": nameOf(2 * number + i) } : {};
      const token = random.chance(50) ? store.rootToken : this.#otherTokens[i]!;
      let response = await store.send("POST", "/txn", {
        token,
        headers,
        body: JSON.stringify({ then }),
      });
      // Both stores need their revision, so the client replaces a lock that the token holds.
      if (response.status === 409) {
        const held = { key: written, create_revision: rowsOf(store).get(written)?.createRevision };
        const body = JSON.stringify({ if: [held], then });
        response = await store.send("POST", "/txn", { token, body });
      }
      // The token may have revoked the lease.
      if (![200, 404].includes(response.status)) throw new Error(await response.text());
    }
  }

  async #check(request: ModelRequest): Promise<void> {
    const { needs, orNeeds, isForAnyToken = false } = request;
    const isForNamespace = this.#token.isForNamespace || isForAnyToken;
    const token = { ...this.#token, isForNamespace };
    const expected =
      (orNeeds !== undefined && isAllowed(token, [orNeeds]) === true) ||
      (needs !== "root" && isAllowed(token, needs));
    const sent = keysIn(JSON.stringify(request));
    const responses: string[] = [];
    for (const [i, store] of this.#stores.entries()) {
      const before = rowsOf(store);
      store.calls.length = 0;
      const response = await send(store, this.#tokens[i]!, request);
      const text = await describe(store, response);
      responses.push(text);
      const { status } = response;
      if (status === 403 && expected !== true) {
        const calls = store.calls.filter((name) => name.startsWith(store.namespace));
        if (calls.length > 0) throw new Error("a refused request has reached a replica");
        this.refused.push(operationOf(request));
        return;
      }
      if (expected === false) throw new Error(`must be refused, but got ${text}`);
      // Other errors come from the replicas. Those of this test cannot change their members.
      const isAdministration = needs !== "root" && needs[0]![0] === "admin";
      const unexpected = isAdministration ? [401, 403] : [400, 401, 403, 500, 503];
      const isExecuted = !unexpected.includes(status);
      if (!isExecuted) throw new Error(`must be allowed, but got ${text}`);
      const revealed = [...keysIn(text)].filter((key) => !sent.has(key));
      expect(revealed.filter((key) => sees(this.#token, key) !== "everything")).toEqual([]);
      const after = rowsOf(store);
      const changed = keys.filter((key) => before.get(key) !== after.get(key));
      expect(changed.filter((key) => !mayWrite(this.#token, key))).toEqual([]);
    }
    expect(responses[0]).toBe(responses[1]);
    this.allowed.push(operationOf(request));
  }
}

test("Random requests cover all operations that need a token", () => {
  const publicIds = new Set(["isLive", "getOpenApi", "getDocs", "getProblem"]);
  const guarded = operations.map(({ id }) => id).filter((id) => !publicIds.has(id));
  const random = new RandomRequests(1);
  const known = { lease: "1", revision: 1, backup: "1", createdAt: () => 1 };
  const requests = Array.from({ length: 3000 }, () => random.next(known));
  const used = new Set(requests.map(operationOf));
  expect([...used].toSorted()).toEqual(guarded.toSorted());
});

test(
  "A token sees and changes only what its rights cover",
  // A walk needs about 0.4 s of CPU time, and a machine may be ten times slower.
  { timeout: Math.max(5000 * walks, 120_000) },
  async () => {
    const allowed: string[] = [];
    const refused: string[] = [];
    for (let seed = firstSeed; seed < firstSeed + walks; seed++) {
      const walk = new Walk(seed);
      await walk.run().catch((error: unknown) => {
        throw new Error(`SEED=${seed}, ${String(error)}`, { cause: error });
      });
      allowed.push(...walk.allowed);
      refused.push(...walk.refused);
    }
    if (walks < 12) return;
    expect(Math.min(allowed.length, refused.length) / (walks * requestsPerWalk)).toBeGreaterThan(
      0.3,
    );
  },
);
