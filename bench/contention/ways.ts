/** The ways in which many clients can change one key. */
import {
  apply,
  type Command,
  initialState,
  type State,
} from "../../docs/examples/ledger/src/auction.ts";
import { reserve, topUp } from "../../docs/examples/ledger/src/credits.ts";
import type { QuorumKV } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { toBytes } from "../../src/protocol/codec.ts";
import { replicaOrigin } from "../../src/protocol/replica-call.ts";
import { transact } from "../../src/structures/collection.ts";
import { ledgerWorker, sendFrom } from "../../test/world/ledger.ts";
import type { World, OtherWorker } from "../../test/world/world.ts";
import { limit, timeoutMs } from "./world.ts";

interface Caller {
  readonly world: World;
  readonly region: Region;
  readonly kv: QuorumKV;
  readonly id: string;
}

export interface Way {
  readonly title: string;
  readonly worker?: OtherWorker;
  readonly prepare?: (kv: QuorumKV) => Promise<unknown>;
  readonly change: (caller: Caller) => Promise<unknown>;
  /** Returns the number of changes that the store holds. Null for a way without a store. */
  readonly countApplied: ((kv: QuorumKV) => Promise<number>) | null;
}

/** The auction accepts this bid any number of times, and counts it, so each call changes the record. */
const bid: Command = { type: "bid", bidder: "ann", limit: 100 };
const key = "records/lot";

function afterBid(old: State | null): State {
  const state = { ...(old ?? initialState) };
  apply(state, bid);
  return state;
}

const countBids = async (kv: QuorumKV): Promise<number> =>
  (await kv.get<State>(key, "json"))?.bids ?? 0;

/** Keeps the auction in its own storage, without receipts. */
class PlainAuction {
  readonly #sql: SqlStorage;

  constructor({ storage }: DurableObjectState) {
    this.#sql = storage.sql;
    this.#sql.exec("CREATE TABLE IF NOT EXISTS lots (id INTEGER PRIMARY KEY, json TEXT)");
  }

  fetch(): Response {
    const [row] = this.#sql.exec<{ json: string }>("SELECT json FROM lots").toArray();
    const state = afterBid(JSON.parse(row?.json ?? "null"));
    this.#sql.exec("INSERT OR REPLACE INTO lots VALUES (1, ?)", JSON.stringify(state));
    return new Response(toBytes(state));
  }
}

export const ways = {
  increment: {
    title: "`increment`",
    change: ({ kv }) => kv.increment("count"),
    countApplied: async (kv) => Number(await kv.get("count")),
  },
  txn: {
    title: "`txn`",
    prepare: (kv) => topUp(kv, "ann", "payment", 1e6),
    change: ({ kv, id }) => reserve(kv, { account: "ann", id, credits: 1 }),
    countApplied: async (kv) => Number(await kv.get("held/ann")),
  },
  update: {
    title: "`update`",
    change: ({ kv }) => kv.update<State>(key, afterBid, { type: "json" }),
    countApplied: countBids,
  },
  transact: {
    title: "`transact`",
    change: ({ kv }) =>
      transact(kv, async (tx) => tx.put(key, afterBid(await tx.get<State>(key, "json"))), limit),
    countApplied: countBids,
  },
  combiner: {
    title: "combiner",
    worker: ledgerWorker(timeoutMs),
    change: ({ world, region, id }) => sendFrom(world, region, id, bid),
    countApplied: countBids,
  },
  plain: {
    title: "plain Durable Object",
    worker: {
      objectClass: PlainAuction as unknown as OtherWorker["objectClass"],
      fetch: (_, { REPLICA }) =>
        REPLICA.get(REPLICA.idFromName("lot"), { locationHint: "enam" }).fetch(
          `${replicaOrigin}/bid`,
        ),
    },
    change: ({ world, region }) => world.succeed(region, "POST", "/bid"),
    countApplied: null,
  },
} satisfies Record<string, Way>;
