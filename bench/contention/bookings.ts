/** The ways to book one room without overlaps. Each call books another hour, so the rule allows all calls. */
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { Random } from "../../src/raft/random.ts";
import { collection, transact, type Tx } from "../../src/structures/collection.ts";
import type { Operation } from "./operations.ts";
import type { Way } from "./ways.ts";
import { limit } from "./world.ts";

const Booking = z.object({ room: z.string(), start: z.number(), end: z.number() });
const bookings = collection("bookings", Booking, {
  index: { room: ({ room, start }) => [room, start] },
});
const room = "attic";

/** The hours of 90 days, in random order. */
const hours: number[] = [];
const random = new Random(1);
for (let hour = 0; hour < 90 * 24; hour++) hours.splice(random.between(0, hour), 0, hour);

/** Ids count the calls of a run. A run that fills the 90 days continues with the next 90. */
function hourOf(id: string): number {
  const place = Number(id) % hours.length;
  return Number(id) - place + hours[place]!;
}

/** As in docs/guides/choose-a-write.md, but lists through `reader`. */
async function book(tx: Tx, reader: Tx | QuorumKV, start: number, from?: number): Promise<void> {
  const end = start + 1;
  const range = { index: "room", where: room, from: from ?? null, to: end } as const;
  const { items } = await bookings(reader).list({ ...range, reverse: true, limit: 1 });
  if (items.some(({ value }) => value.end > start)) throw new Error("the hour is taken");
  await bookings(tx).insert(String(start), { room, start, end });
}

function wayOf(
  title: string,
  attempt: (tx: Tx, start: number, kv: QuorumKV) => Promise<void>,
): Way & Operation {
  const run: Operation["run"] = (kv, id) =>
    transact(kv, (tx) => attempt(tx, hourOf(id), kv), limit);
  return {
    title,
    run,
    change: ({ kv, id }) => run(kv, id),
    countApplied: (kv) => bookings(kv).count(),
  };
}

export const bookingWays: readonly (Way & Operation)[] = [
  wayOf("guard key for the room", async (tx, start, kv) => {
    await tx.get(`guards/${room}`);
    await book(tx, kv, start);
    tx.put(`guards/${room}`, "");
  }),
  wayOf("list in the transaction", (tx, start) => book(tx, tx, start)),
  wayOf("list in the transaction, with `from`", (tx, start) => book(tx, tx, start, start - 1)),
];
