/** The requests that `npm run bench -- first` measures. */
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";

const user = z.object({ email: z.string(), visits: z.number() });
export const users = collection("users", user, { unique: { email: ({ email }) => email } });
const mails = queue("mails", z.string());

/** A client in a new isolate. */
export interface Caller {
  readonly kv: QuorumKV;
  /** Differs for each request of a case. */
  readonly number: number;
  /** Sends a POST to a path below the namespace. */
  readonly post: (path: string) => Promise<unknown>;
}

export interface Case {
  readonly about: string;
  /** The namespace has the key `n`, and the record `x` in `users`, unless the store is `plain` or `missing`. */
  readonly send: (caller: Caller) => Promise<unknown>;
  /** A read is compared with the plain object's get, and a write with its put. */
  readonly isRead?: true;
  /** The request has a scoped token instead of the root token. */
  readonly isScoped?: true;
  /** The isolate has sent the same request a second earlier, so it knows the namespace, and the objects are in memory. */
  readonly isLater?: true;
  /** The default is a namespace in the listed `REGIONS`, without batchers. */
  readonly store?: "plain" | "missing" | "auto regions" | "chosen regions" | "batchers";
}

export const titleOf = ({ about, isLater }: Case): string => (isLater ? `${about}, later` : about);

const get = { send: ({ kv }: Caller) => kv.get("n"), isRead: true } as const;
const put = { send: ({ kv }: Caller) => kv.put("n", "1") };
const insert = {
  send: ({ kv, number }: Caller) =>
    users(kv).insert(`u${number}`, { email: `${number}@example.com`, visits: 0 }),
};

const later = (first: Case): Case => ({ ...first, isLater: true });

const plainGet: Case = { about: "plain Durable Object: get", ...get, store: "plain" };
const plainPut: Case = { about: "plain Durable Object: put", ...put, store: "plain" };
const autoGet: Case = { about: "get with `REGIONS=auto`", ...get, store: "auto regions" };
const autoPut: Case = { about: "put with `REGIONS=auto`", ...put, store: "auto regions" };

export const plainCases: readonly Case[] = [plainGet, plainPut, later(plainGet), later(plainPut)];

export const cases: Readonly<Record<string, Case>> = {
  get: { about: "get", ...get },
  put: { about: "put", ...put },
  increment: { about: "increment", send: ({ kv }) => kv.increment("count") },
  transaction: {
    about: "transaction",
    send: ({ kv, number }) =>
      kv
        .txn()
        .check({ key: `t${number}`, revision: 0 })
        .put(`t${number}`, "1")
        .commit(),
  },
  enqueue: { about: "enqueue", send: ({ kv }) => mails(kv).enqueue("hello") },
  // A lock of the client would renew itself, and keep the namespace awake.
  lock: { about: "lock", send: ({ post, number }) => post(`/locks/l${number}?ttl=2s`) },
  insert: { about: "insert into a collection", ...insert },
  update: {
    about: "update in a collection",
    send: ({ kv, number }) => users(kv).update("x", (old) => ({ ...old!, visits: number })),
  },
  replace: {
    about: "put into a collection",
    send: ({ kv, number }) => users(kv).put("x", { email: "x", visits: number }),
  },
  "scoped-get": { about: "get with a scoped token", ...get, isScoped: true },
  "scoped-put": { about: "put with a scoped token", ...put, isScoped: true },
  "scoped-insert": { about: "insert with a scoped token", ...insert, isScoped: true },
  "auto-get": autoGet,
  "auto-put": autoPut,
  "chosen-get": { about: "get with chosen regions", ...get, store: "chosen regions" },
  "chosen-put": { about: "put with chosen regions", ...put, store: "chosen regions" },
  batchers: { about: "put with `BATCHERS=on`", ...put, store: "batchers" },
  "new-put": { about: "put that creates the namespace", ...put, store: "missing" },
  "new-insert": { about: "insert that creates the namespace", ...insert, store: "missing" },
  "later-get": later(autoGet),
  "later-put": later(autoPut),
};
