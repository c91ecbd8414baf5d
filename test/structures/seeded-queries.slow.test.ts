/** Queries beside random updates of indexed fields. `STRUCTURE_SEEDS=4-33` runs other seeds. */
import { expect, test } from "vitest";
import { z } from "zod";
import { type QuorumKV, QuorumKVError } from "../../src/client/index.ts";
import { collection, type Item, type Page } from "../../src/structures/collection.ts";
import { Random } from "../../src/raft/random.ts";
import { releasedStructures } from "../fixtures/released-structures.ts";
import { replicas } from "../world/in-world.ts";
import { Faults } from "./seeded-faults.ts";
import { type Store, withStore } from "./store.ts";

const Player = z.object({ team: z.string(), score: z.number() });
type Player = z.infer<typeof Player>;
const options = { index: { team: (player: Player) => [player.team, player.score] } };
const players = collection("players", Player, options);
const ids = ["a", "b", "c", "d", "e", "f"];
const range = { index: "team", where: "red", from: 10, to: 90 } as const;
const matches = ({ team, score }: Player): boolean => team === "red" && score >= 10 && score < 90;

/** The result of a query, which has run between two revisions. */
interface Observed {
  readonly from: number;
  readonly to: number;
  readonly result: number | Page<Player>[];
  readonly reverse: boolean;
}

const revisionOf = async (kv: QuorumKV): Promise<number> => (await kv.list({ limit: 1 })).revision;

function acceptFaults(error: unknown): void {
  if (!(error instanceof QuorumKVError && error.retryable)) throw error;
}

async function observe(store: Store, seed: number, hasHistory: boolean): Promise<Observed[]> {
  const random = new Random(seed);
  const faults = new Faults(store, random, () => {});
  const running = { isOver: false };
  const repeat = async (step: () => Promise<unknown>): Promise<void> => {
    while (!running.isOver) {
      await step().catch(acceptFaults);
      await store.world.pause(random.between(1, 200));
    }
  };
  const id = (): string => ids[random.between(0, ids.length - 1)]!;
  const next = (): Player => ({
    team: random.between(0, 7) === 0 ? "blue" : "red",
    score: random.between(0, 99),
  });
  const writers = replicas.map((from) => {
    const all = players(faults.open("writer", from));
    return repeat(() => {
      const given = next();
      const written = all.put(id(), given);
      given.team = "changed after the call";
      return written;
    });
  });
  for (const [, release] of releasedStructures) {
    const kv = store.open({}, release.QuorumKV) as never;
    const all = release.collection("players", Player, options)(kv);
    writers.push(repeat(() => all.update(id(), next)));
  }
  const reader = players(faults.open("reader", "weur"));
  const list = async (reverse: boolean): Promise<Page<Player>[]> => {
    const pages: Page<Player>[] = [];
    do {
      const cursor = pages.at(-1)?.cursor;
      const limit = hasHistory && reverse ? 2 : 100;
      pages.push(await reader.list({ ...range, reverse, limit, cursor }));
    } while (pages.at(-1)!.cursor !== null);
    return pages;
  };
  const observed: Observed[] = [];
  for (let n = 0; n < 30; n++) {
    const [from, reverse] = [await revisionOf(store.kv), n % 3 === 1];
    const result = await (n % 3 === 2 ? reader.count(range) : list(reverse)).catch(acceptFaults);
    if (result !== undefined)
      observed.push({ from, to: await revisionOf(store.kv), result, reverse });
  }
  running.isOver = true;
  await Promise.all(writers);
  return observed;
}

/** Returns the records at each revision after `from`, by the changes that the store reports. */
async function replay(
  kv: QuorumKV,
  from: number,
  initial: Map<string, Player>,
): Promise<(revision: number) => Map<string, Player>> {
  await kv.put("players/~end", "{}");
  const changes: [number, string, Player][] = [];
  for await (const { key, value, revision } of kv.watch({ prefix: "players/", from })) {
    if (key === "players/~end") break;
    changes.push([revision, key.slice("players/".length), JSON.parse(value as string) as Player]);
  }
  expect(changes.filter(([, , { team }]) => team !== "red" && team !== "blue")).toEqual([]);
  return (revision) =>
    new Map([
      ...initial,
      ...changes.filter(([at]) => at <= revision).map(([, id, value]) => [id, value] as const),
    ]);
}

const matching = (state: Map<string, Player>): Item<Player>[] =>
  [...state].flatMap(([id, value]) => (matches(value) ? [{ id, value }] : []));

const sorted = (items: Item<Player>[]): Item<Player>[] =>
  items.toSorted((a, b) => a.value.score - b.value.score || a.id.localeCompare(b.id));

const [first = 1, last = first] = (process.env["STRUCTURE_SEEDS"] ?? "1-2").split("-").map(Number);
const runs = Array.from({ length: last - first + 1 }, (_, i) => first + i).flatMap((seed) =>
  ["without", "with"].map((history) => [history, seed] as const),
);

test.each(runs)(
  "A query keeps each matching record, %s history and with seed %d",
  (history, seed) =>
    withStore(
      async (store) => {
        const initial = new Map(ids.map((id) => [id, { team: "red", score: 50 }]));
        for (const [id, player] of initial) await players(store.kv).put(id, player);
        const start = await revisionOf(store.kv);
        const observed = await observe(store, seed, history === "with");
        const stateAt = await replay(store.kv, start, initial);
        let moves = 0;
        for (const { from, to, result, reverse } of observed) {
          const states = Array.from({ length: to - from + 1 }, (_, i) => stateAt(from + i));
          const always = ids.filter((id) => states.every((state) => matches(state.get(id)!)));
          moves += always.filter((id) => states[0]!.get(id) !== states.at(-1)!.get(id)).length;
          if (typeof result === "number") {
            const ever = ids.filter((id) => states.some((state) => matches(state.get(id)!)));
            expect(result).toBeGreaterThanOrEqual(always.length);
            expect(result).toBeLessThanOrEqual(ever.length);
            if (history === "with")
              expect(states.map((state) => matching(state).length)).toContain(result);
            continue;
          }
          const items = result.flatMap((page) => page.items);
          const listed = items.map(({ id }) => id);
          expect(listed).toEqual(expect.arrayContaining(always));
          expect(new Set(listed).size).toBe(listed.length);
          expect(states.flatMap(matching)).toEqual(expect.arrayContaining(items));
          expect(reverse ? items.toReversed() : items).toEqual(sorted(items));
          if (history === "without") continue;
          for (const { revision } of result)
            expect(sorted(items)).toEqual(sorted(matching(stateAt(revision))));
        }
        // A run in which no record has moved within the range has tested nothing.
        expect(moves).toBeGreaterThan(0);
      },
      { seed, vars: history === "with" ? { DEFAULT_HISTORY: "24h" } : {} },
    ),
);
