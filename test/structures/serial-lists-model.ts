/**
 * Random steps of a transaction, and a model of their results. The model knows only records: it answers a query by filtering and
 * sorting them, without index entries or ranges.
 */
import { z } from "zod";
import { hasCode } from "../../src/client/index.ts";
import type { Random } from "../../src/raft/random.ts";
import { collection, type Tx } from "../../src/structures/collection.ts";

/** Each write has a `version` of its own. */
const Note = z.object({ version: z.number() });
const Item = Note.extend({ tag: z.string(), n: z.number() });
type Item = z.infer<typeof Item>;
type Value = z.infer<typeof Note> & Partial<Item>;

export const notes = collection("notes", Note);
export const items = collection("items", Item, {
  index: { tag: ({ tag, n }) => [tag, n], text: ({ tag }) => tag },
  unique: { pair: ({ tag, n }) => [tag, n] },
});

/** These texts need escaping, are prefixes of each other, or have different orders in UTF-8 and UTF-16. */
export const tags = "|a|a\0|a b|a!|a/b|a0|é|\ue000|\uffff|😀|\u{10ffff}".split("|");
export const ids = ["a", "a b", "a/b", "a0", "b", "é", "\uffff", "😀", "..", "z", "Z", "%"];

type Name = "items" | "notes";

interface Query {
  readonly index?: "tag" | "text";
  readonly where?: string;
  readonly from?: string | number;
  readonly to?: string | number;
}

export type Step =
  | { op: "list"; name: Name; query: Query; limit: number; reverse: boolean; pages: number }
  | { op: "count"; name: Name; query: Query }
  | { op: "get" | "delete" | "touch"; name: Name; id: string }
  | { op: "put" | "insert"; name: Name; id: string; value: Value; ttl: number | undefined };

/** The records of both collections, by key. */
export type State = Map<string, Value>;

export const keyOf = (name: Name, id: string): string =>
  `${name}/${id === ".." ? "%2E." : encodeURIComponent(id)}`;

export class Draws {
  readonly random: Random;
  #version = 0;

  constructor(random: Random) {
    this.random = random;
  }

  pick<T>(all: readonly T[]): T {
    return all[this.random.between(0, all.length - 1)]!;
  }

  oneIn(count: number): boolean {
    return this.random.between(1, count) === 1;
  }

  version(): number {
    return ++this.#version;
  }

  /** Returns a read, and up to three more steps before or after it. */
  steps(mayWrite: boolean): Step[] {
    const steps = [this.#step(false)];
    for (let more = this.random.between(0, 3); more > 0; more--)
      steps.splice(this.random.between(0, steps.length), 0, this.#step(mayWrite && !this.oneIn(3)));
    return steps;
  }

  #step(isWrite: boolean): Step {
    const [name, id] = [this.pick(["items", "items", "notes"] as const), this.pick(ids)];
    const op = isWrite
      ? this.pick(["put", "put", "put", "insert", "delete", "touch"] as const)
      : this.pick(["list", "list", "list", "count", "count", "get"] as const);
    if (op === "count") return { op, name, query: this.#query(name) };
    if (op === "list") {
      const [limit, pages] = [this.pick([1, 1, 2, 20]), this.pick([1, 1, 2])];
      return { op, name, query: this.#query(name), limit, reverse: this.oneIn(2), pages };
    }
    if (op !== "put" && op !== "insert") return { op, name, id };
    const fields = name === "items" && { tag: this.pick(tags), n: this.random.between(-1, 1) };
    const ttl = this.oneIn(4) ? this.pick([1, 2, 5]) : undefined;
    return { op, name, id, value: { version: this.version(), ...fields }, ttl };
  }

  #query(name: Name): Query {
    if (name === "notes" || this.oneIn(7)) return {};
    if (this.oneIn(2))
      return { index: "tag", where: this.pick(tags), ...this.pick([{}, { from: 0 }, { to: 1 }]) };
    return {
      index: this.pick(["tag", "text"] as const),
      ...(this.oneIn(2) && { from: this.pick(tags) }),
      ...(this.oneIn(2) && { to: this.pick(tags) }),
    };
  }
}

const compare = (a: string | number, b: string | number): number =>
  typeof a === "number" ? a - Number(b) : Buffer.compare(Buffer.from(a), Buffer.from(String(b)));

function select(state: State, name: Name, { index, where, from, to }: Query): string[] {
  const isWithin = (part: string | number): boolean =>
    (from === undefined || compare(part, from) >= 0) && (to === undefined || compare(part, to) < 0);
  const matches = ({ tag, n }: Value): boolean =>
    where === undefined ? isWithin(tag!) : tag === where && isWithin(n!);
  return [...state]
    .filter(([key, value]) => key.startsWith(`${name}/`) && (!index || matches(value)))
    .toSorted(
      ([keyOfA, a], [keyOfB, b]) =>
        (index ? compare(a.tag!, b.tag!) : 0) ||
        (index === "tag" ? a.n! - b.n! : 0) ||
        compare(keyOfA, keyOfB),
    )
    .map(([key, { version }]) => `${key}=${version}`);
}

/** Applies a step to the model, and returns the result that `perform` must have. */
export function predict(state: State, step: Step): string {
  if (step.op === "count") return String(select(state, step.name, step.query).length);
  if (step.op === "list") {
    const all = select(state, step.name, step.query);
    const shown = (step.reverse ? all.toReversed() : all).slice(0, step.limit * step.pages);
    return `${shown.join()} ${all.length > shown.length ? "more" : "end"}`;
  }
  const key = keyOf(step.name, step.id);
  if (step.op === "put" || step.op === "insert") {
    if (step.op === "insert" && state.has(key)) return "record_exists";
    const { tag, n } = step.value;
    const isTaken = [...state].some(([at, old]) => at !== key && old.tag === tag && old.n === n);
    if (step.name === "items" && isTaken) return "not_unique";
    state.set(key, step.value);
    return "ok";
  }
  if (step.op === "get") return String(state.get(key)?.version);
  return String(step.op === "delete" ? state.delete(key) : state.has(key));
}

/** Runs a step in a real transaction. */
export async function perform(tx: Tx, step: Step): Promise<string> {
  const records = (step.name === "items" ? items(tx) : notes(tx)) as ReturnType<typeof items>;
  if (step.op === "count") return String(await records.count(step.query as never));
  if (step.op === "list") {
    const { name, query, limit, reverse, pages } = step;
    const shown: string[] = [];
    let cursor: string | null = null;
    for (let count = 0; count === 0 || (cursor && count < pages); count++) {
      const page = await records.list({ ...query, limit, reverse, cursor } as never);
      shown.push(...page.items.map(({ id, value }) => `${keyOf(name, id)}=${value.version}`));
      ({ cursor } = page as { cursor: string | null });
    }
    return `${shown.join()} ${cursor ? "more" : "end"}`;
  }
  if (step.op === "put" || step.op === "insert") {
    return records[step.op](step.id, step.value as Item, { ttl: step.ttl }).then(
      () => "ok",
      (error: unknown) => {
        if (hasCode(error, "not_unique", "record_exists")) return error.code;
        throw error;
      },
    );
  }
  if (step.op === "get") return String((await records.get(step.id))?.version);
  if (step.op === "delete") return String(await records.delete(step.id));
  return String(await records.touch(step.id, { ttl: 3 }));
}
