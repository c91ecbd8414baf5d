import { type Call, isOk, type Read } from "../history.ts";
import { isInRange, type ListedRange, type Operation } from "../model.ts";
import type { Place, Scene } from "../scene.ts";
import { type Json, rowsOf, show } from "../shown.ts";
import type { How, Reads } from "./reads.ts";
import { allKeys, toJsonCondition, valueKeys, type Values } from "./values.ts";
import type { Writes } from "./writes.ts";

/** Transactions with the condition that a listed range is unchanged. */
export class Ranges {
  readonly #scene: Scene;
  readonly #reads: Reads;
  readonly #writes: Writes;
  readonly #values: Values;
  /** The ranges that clients have listed, from the oldest. */
  readonly #listed: ListedRange[] = [];

  constructor(scene: Scene, reads: Reads, writes: Writes, values: Values) {
    this.#scene = scene;
    this.#reads = reads;
    this.#writes = writes;
    this.#values = values;
  }

  /** Lists a range. Then some transactions that depend on it race with each other, and with other writes. */
  async transact(at: Place): Promise<void> {
    const scene = this.#scene;
    const { dice, world } = scene;
    const range = await this.#list(at);
    if (range === null) return;
    this.#listed.push(range);
    await world.pause(dice.pick([0, 0, 0, 1000, 3000]));
    const race = async (): Promise<unknown> => {
      const place = dice.chance(60) ? at : scene.clientPlace();
      // An earlier list can be from before a restore, a rebuild or a deletion.
      const earlier = dice.pick(this.#listed.slice(-8));
      await world.pause(dice.between(0, dice.pick([0, 30, 300])));
      return dice.weighted<() => Promise<unknown>>([
        [8, () => this.#write(place, [range])],
        [2, () => this.#write(place, [range, earlier])],
        [3, () => this.#read(place, range)],
        [2, () => this.#read(place, earlier)],
        [2, () => this.#writes.put(place)],
        [1, () => this.#writes.delete(place)],
      ])();
    };
    await Promise.all(Array.from({ length: dice.between(1, 4) }, race));
  }

  #drawLevel(): How {
    const levels = ["linearizable", "linearizable", "bounded", "session", "any"] as const;
    return { level: this.#scene.dice.pick(levels), past: null };
  }

  /** Returns null if the list has failed. */
  async #list(at: Place): Promise<ListedRange | null> {
    const { dice } = this.#scene;
    const prefix = dice.pick(["k/", "k/", "k/", "q/", "q/", "l/", "n/", "t/"]);
    const query = { prefix, limit: dice.pick([2, 100, 100]) };
    const request = { method: "GET", path: "/keys", query };
    const call = await this.#reads.send(at, this.#drawLevel(), request, ({ json }) => ({
      covers: (key) =>
        key.startsWith(prefix) && (json.list_complete || key <= json.keys.at(-1).name),
      result: { revision: json.revision, rows: rowsOf(json.keys) },
    }));
    return isOk(call) ? rangeOfPage(prefix, call.json) : null;
  }

  /** The transaction also creates a key of its own, by which the watches identify it. */
  #write(at: Place, ranges: readonly ListedRange[]): Promise<unknown> {
    const { dice } = this.#scene;
    const inside = valueKeys.filter((each) => isInRange(ranges[0]!, each));
    const key = dice.pick(inside.length > 0 && dice.chance(70) ? inside : valueKeys);
    const then: Operation[] = [
      dice.chance(70) ? this.#values.newPut(key, false) : { op: "delete", key },
      { op: "put", key: `t/${this.#scene.nextId()}`, value: "x", metadata: null, lifetime: null },
    ];
    return this.#writes.sendTransaction(at, {
      if: ranges,
      then,
      ...(dice.chance(50) && { else: [{ op: "get", key }] }),
    });
  }

  /** For the oracle, a read-only transaction that succeeds is a read that shows the listed keys again. */
  async #read(at: Place, range: ListedRange): Promise<void> {
    const { dice, history } = this.#scene;
    const key = dice.pick(allKeys.filter((each) => !isInRange(range, each)));
    const gets = [{ op: "get", key }];
    const body = show({ if: [toJsonCondition(range)], then: gets, else: gets });
    const describe = ({ json }: Call): Pick<Read, "covers" | "result"> => {
      const { succeeded, revision, results } = json;
      history.count(`listed: reads that ${succeeded ? "succeeded" : "failed"}`);
      const found = rowsOf(results[0].found ? [{ ...results[0], name: key }] : []);
      return {
        covers: (each) => each === key || (succeeded && isInRange(range, each)),
        result: { revision, rows: succeeded ? new Map([...found, ...range.shown]) : found },
      };
    };
    // The oracle of tokens takes each transaction for a write.
    const place = at.token?.canWrite === true ? at : { ...at, token: null };
    const request = { method: "POST", path: "/txn", body };
    await this.#reads.send(place, this.#drawLevel(), request, describe, true);
  }
}

/** The range of an incomplete page ends just before its last key, so that a key lies on the bound. */
function rangeOfPage(prefix: string, page: Json): ListedRange {
  const keys: Json[] = page.list_complete ? page.keys : page.keys.slice(0, -1);
  const end = page.list_complete ? prefix.replace("/", "0") : page.keys.at(-1).name;
  return {
    key: prefix,
    listed: { end, count: keys.length, revision: page.revision },
    shown: new Map(keys.map(({ name, revision }) => [name, { revision }])),
  };
}
