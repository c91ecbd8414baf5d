/** Collections and steps for the tests of lists in transactions. */
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection, transact, type Tx } from "../../src/structures/collection.ts";

export const Member = z.object({ team: z.string(), rank: z.number() });
export const members = collection("members", Member, {
  index: { team: (member) => [member.team, member.rank] },
});
export const players = collection("players", z.string(), {
  index: { team: (team) => team },
});
export const notes = collection("notes", z.string());
export const red = { index: "team", where: "red" } as const;
export const add = (store: QuorumKV | Tx, id: string, rank = 0, team = "red") =>
  members(store).put(id, { team, rank });
export const join = (id: string) => async (tx: Tx) => {
  if ((await members(tx).count(red)) < 5) await add(tx, id);
};
export const ids = (length: number): string[] => Array.from({ length }, (_, i) => `m${i}`);

/** Returns the number of attempts of a transaction, if `meanwhile` runs after its first read. */
export async function attemptsOf(
  kv: QuorumKV,
  read: (tx: Tx) => Promise<unknown>,
  meanwhile: () => Promise<unknown>,
) {
  let attempts = 0;
  await transact(kv, async (tx) => {
    const isFirst = ++attempts === 1;
    await read(tx);
    if (isFirst) await meanwhile();
    tx.put("done", "");
  });
  return attempts;
}
