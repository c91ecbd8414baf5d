/** The steady loads of the heap tests. Each round checks its responses, and does not depend on earlier rounds. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { WebSocket } from "undici";
import { expect } from "vitest";
import { eventually } from "../support/eventually.ts";
import { errorOf, type Isolate, patiently, type Reply } from "./isolate.ts";

export interface Load {
  readonly vars?: Readonly<Record<string, string>>;
  /** How many requests of the load's kind a round sends. The default is 1. */
  readonly requestsPerRound?: number;
  readonly prepare?: (store: Isolate) => Promise<unknown>;
  /**
   * @param n a number that no other round has.
   * @returns false if the round has missed the case that the load is about. Some rounds must meet it.
   */
  readonly round: (store: Isolate, n: number, client: number) => Promise<boolean | void>;
  /** Waits until the store holds nothing whose amount depends on the rate of the requests. */
  readonly settle?: (store: Isolate) => Promise<unknown>;
}

export const namespace = "heap";
const ns = `/v1/ns/${namespace}`;
const written = [200, 201];

const valueOf = (n: number, bytes = 200): string => String(n).padEnd(bytes, ".");
const json = <T>({ text }: Reply): T => JSON.parse(text) as T;

const put = (store: Isolate, key: string, value: string): Promise<Reply> =>
  store.send(`PUT ${ns}/keys/${key}`, written, value);

async function putAll(store: Isolate, keys: readonly string[], value: string): Promise<void> {
  const then = keys.map((key) => ({ op: "put", key, value }));
  await store.send(`POST ${ns}/txn`, [200], JSON.stringify({ then }));
}

const keysOf = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);

async function sumOfMetric(store: Isolate, name: string): Promise<number> {
  const { text } = await store.send(`GET /metrics?ns=${namespace}`, [200]);
  const lines = text.split("\n").filter((line) => line.startsWith(`${name}{`));
  return lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

const watchesClosed = (store: Isolate): Promise<unknown> =>
  eventually(
    "all watches are closed",
    async () => (await sumOfMetric(store, "quorumkv_replica_watches")) === 0,
  );

/** Sends a request on a connection of its own, so that the client can disconnect at any time. */
async function begin(store: Isolate, request: string, rest = "\r\n"): Promise<Socket> {
  const socket = connect(Number(new URL(store.url).port), "127.0.0.1");
  await once(socket, "connect");
  socket.on("error", () => socket.destroy());
  await new Promise((resolve) =>
    socket.write(`${request} HTTP/1.1\r\nHost: kv\r\n${rest}`, resolve),
  );
  return socket;
}

/** Each of these opens a watch, returns its first events, and closes it. */
const watchers: readonly ((store: Isolate, path: string) => Promise<string>)[] = [
  async function longPoll(store, path): Promise<string> {
    const { text } = await store.send(`GET ${path}&wait=60s`, [200]);
    return text.includes('"events":[]') ? longPoll(store, path) : text;
  },
  async (store, path) => {
    const socket = await begin(store, `GET ${path}`);
    let text = "";
    for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
      text += String(chunk);
      if (/"type":"put".*\n|"code":/.test(text)) break;
    }
    socket.resetAndDestroy();
    const status = Number(text.split(" ")[1]);
    if (status !== 200) throw errorOf(path, status, text);
    return text;
  },
  async (store, path) => {
    const socket = new WebSocket(`${store.url}${path}`);
    const closed = once(socket, "close");
    let text = "";
    socket.addEventListener("message", ({ data }) => {
      text += String(data);
      if (text.includes('"type":"put"')) socket.close();
    });
    await closed;
    // A refused WebSocket has no status, so a long poll finds out why.
    return text.includes('"type":"put"') ? text : watchers[0]!(store, path);
  },
];

/** Requests that a client cancels. The last three cannot have ended by then. */
const cancelled: readonly (readonly [request: string, rest?: string])[] = [
  [`PUT ${ns}/keys/left`, `Content-Length: 1000\r\n\r\n${valueOf(0, 1000)}`],
  [`GET ${ns}/keys/left`],
  [`PUT ${ns}/keys/half`, `Content-Length: 2000\r\n\r\n${valueOf(0, 1000)}`],
  [`GET ${ns}/watch?key=quiet&wait=60s`],
  [`POST ${ns}/locks/held?ttl=1m&wait=60s`, "Content-Length: 0\r\n\r\n"],
];

export const loads = {
  overwrites: {
    prepare: (store) => putAll(store, keysOf("k", 20), ""),
    async round(store, n) {
      await store.send(`PUT ${ns}/keys/k${n % 20}`, [200], valueOf(n, 6000));
    },
  },

  deletions: {
    requestsPerRound: 5,
    async round(store, n) {
      const keys = keysOf(`${n}-`, 5);
      await putAll(store, keys, valueOf(n, 3000));
      for (const key of keys) {
        const { headers } = await store.send(`DELETE ${ns}/keys/${key}`, [204]);
        expect(headers["kv-deleted"]).toBe("1");
      }
    },
  },

  expiry: {
    async round(store, n) {
      await store.send(`PUT ${ns}/keys/${n}?ttl=1s`, [201], valueOf(n, 3000));
    },
    settle: (store) =>
      eventually("all keys have expired", async () => {
        const reply = await store.send(`GET ${ns}/keys?count`, [200]);
        return json<{ count: number }>(reply).count === 0;
      }),
  },

  counters: {
    async round(store, n) {
      const body = JSON.stringify({ then: [{ op: "increment", key: `c${n % 20}` }] });
      const reply = await store.send(`POST ${ns}/txn`, [200], body);
      const { value } = json<{ results: [{ value: number }] }>(reply).results[0];
      expect(value).toBeGreaterThan(0);
      return value > n / 40;
    },
  },

  leases: {
    requestsPerRound: 4,
    async round(store, n) {
      const granted = await store.send(`POST ${ns}/leases?ttl=1h`, written);
      const { lease } = json<{ lease: string }>(granted);
      await put(store, `${n}?lease=${lease}`, valueOf(n));
      await store.send(`PUT ${ns}/leases/${lease}`, [200]);
      const revoked = await store.send(`DELETE ${ns}/leases/${lease}`, [200]);
      expect(json(revoked)).toMatchObject({ deleted: 1 });
    },
  },

  "locks with waiters": {
    requestsPerRound: 7,
    async round(store, n) {
      const lock = `${ns}/locks/${n}`;
      const acquire = async (wait: string): Promise<number> => {
        const reply = await store.send(`POST ${lock}?ttl=1h&wait=${wait}`, written, valueOf(n));
        return json<{ token: number }>(reply).token;
      };
      const release = (token: number): Promise<Reply> =>
        store.send(`DELETE ${lock}?token=${token}`, [204]);
      const token = await acquire("0s");
      await Promise.all([
        acquire("60s").then(release),
        acquire("60s").then(release),
        // The refused request gives the waiters time to join the queue.
        store.send(`POST ${lock}?ttl=1h`, [409]).then(() => release(token)),
      ]);
    },
  },

  "idempotency keys": {
    async round(store, n) {
      const headers = { "idempotency-key": crypto.randomUUID() };
      const send = () => store.send(`PUT ${ns}/keys/k${n % 20}`, written, valueOf(n), headers);
      await send();
      if (n % 10 === 0) expect((await send()).headers["idempotency-replayed"]).toBe("true");
    },
  },

  lists: {
    prepare: (store) => putAll(store, keysOf("k", 100), valueOf(0)),
    async round(store, n) {
      if (n % 20 === 0) await put(store, `k${(n / 20) % 100}`, valueOf(n));
      const path = `${ns}/keys?values&limit=5&start=k${n % 9}-${n}`;
      if (n % 50 === 0) {
        const headers = { accept: "application/x-ndjson" };
        const { text } = await store.send(`GET ${ns}/keys?prefix=k1`, [200], null, headers);
        expect(text).toContain('"count":11');
      }
      expect(json<{ keys: unknown[] }>(await store.send(`GET ${path}`, [200])).keys).toHaveLength(
        5,
      );
    },
  },

  "cached reads": {
    prepare: (store) => putAll(store, keysOf("k", 100), valueOf(0)),
    async round(store, n) {
      if (n % 20 === 0) await put(store, `k${(n / 20) % 100}`, valueOf(n));
      const path = `${ns}/keys/k${n % 100}?consistency=bounded&max_staleness=1s`;
      return (await store.send(`GET ${path}`, [200])).headers["kv-cache"] === "hit";
    },
  },

  watches: {
    requestsPerRound: watchers.length,
    async round(store, n, client) {
      const { headers } = await put(store, `w${client}`, "before");
      const path = `${ns}/watch?key=w${client}&from=${String(headers["kv-revision"])}`;
      const events = Promise.all(watchers.map((watch) => watch(store, path)));
      const [texts] = await Promise.all([
        events,
        patiently(() => put(store, `w${client}`, "next")),
      ]);
      for (const text of texts) expect(text, `round ${n}`).toContain('"value":"next"');
    },
    settle: watchesClosed,
  },

  "cancelled requests": {
    requestsPerRound: cancelled.length,
    prepare: (store) => store.send(`POST ${ns}/locks/held?ttl=1h`, [...written, 409]),
    async round(store, n, client) {
      const sockets = await Promise.all(cancelled.map((each) => begin(store, ...each)));
      // A normal close would be noticed only when the response is sent.
      const cancel = (): void => sockets.forEach((socket) => socket.resetAndDestroy());
      // Half of the rounds let their requests reach the replica first.
      if (n % 2 === 0) cancel();
      await put(store, `k${client}`, valueOf(n)).finally(() => n % 2 === 1 && cancel());
      if (n % 100 !== 1) return false;
      await store.send(`GET ${ns}/keys/half`, [404]);
      return (await store.send(`GET ${ns}/keys/left`, [200, 404])).status === 200;
    },
    settle: watchesClosed,
  },

  batchers: {
    vars: { BATCHERS: "on" },
    requestsPerRound: 2,
    async round(store, n, client) {
      await put(store, `k${client}`, valueOf(n, 1000));
      await store.send(`GET ${ns}/keys/k${client}`, [200]);
      return n % 200 === 199 && (await sumOfMetric(store, "quorumkv_batchers")) > 0;
    },
  },

  "scoped tokens": {
    vars: { KV_ROOT_TOKEN: "the-root-token-of-the-heap-test-0123456789" },
    requestsPerRound: 3,
    async round(store, n, client) {
      const scope = {
        namespaces: [namespace],
        prefixes: [`k${client}-`],
        can: ["write"],
        ttl: "1h",
      };
      const created = await store.send("POST /v1/tokens", written, JSON.stringify(scope));
      const headers = { authorization: `Bearer ${json<{ token: string }>(created).token}` };
      await store.send(`PUT ${ns}/keys/k${client}-own`, written, valueOf(n), headers);
      await store.send(`PUT ${ns}/keys/other`, [403], valueOf(n), headers);
    },
  },

  "missing keys": {
    async round(store, n) {
      if (n % 20 === 0) await put(store, "present", valueOf(n));
      const { text } = await store.send(`GET ${ns}/keys/${valueOf(n)}`, [404]);
      expect(text).toContain("key_not_found");
    },
  },

  "missing namespaces": {
    requestsPerRound: 3,
    async round(store, n) {
      // workerd keeps nine files open for each name until it evicts the objects. With this pause, it needs about 10,000.
      await sleep(400);
      const keys = `/v1/ns/missing-${n}/keys`;
      await store.send(`GET ${keys}/a`, [404]);
      await store.send(`GET ${keys}/a?consistency=bounded&max_staleness=1s`, [404]);
      expect(json(await store.send(`GET ${keys}`, [200]))).toMatchObject({ keys: [] });
    },
    // Each name starts objects, which the runtime evicts after 10 idle seconds.
    async settle(store) {
      for (let second = 0; second < 12; second++) {
        await patiently(() => store.send("GET /v1/ns/missing/keys/a", [404]));
        await sleep(1000);
      }
    },
  },
} satisfies Record<string, Load>;
