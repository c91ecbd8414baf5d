import type { PlannedFault } from "../../worker-request.ts";
import { type Answer, type Call, isOk } from "../history.ts";
import { expand } from "../markers.ts";
import { type Condition, type Operation, type Transaction } from "../model.ts";
import type { Place, Scene } from "../scene.ts";
import { type Json, show, shownInJson } from "../shown.ts";
import { revisionOf } from "./http.ts";
import type { Reads } from "./reads.ts";
import {
  allKeys,
  counterKeys,
  lifetimeFields,
  toJsonCondition,
  toJsonOperation,
  valueKeys,
  type Values,
} from "./values.ts";
import { answerWith, type Writer } from "./writer.ts";

/** Puts, deletions, transactions and imports. */
export class Writes {
  readonly #scene: Scene;
  readonly #writer: Writer;
  readonly #values: Values;
  readonly #reads: Reads;

  constructor(scene: Scene, writer: Writer, values: Values, reads: Reads) {
    this.#scene = scene;
    this.#writer = writer;
    this.#values = values;
    this.#reads = reads;
  }

  async put(at: Place): Promise<void> {
    const put = this.#values.newPut(this.#scene.dice.pick(valueKeys), true);
    const [conditions, header] = this.#values.precondition(put.key);
    const headers = { ...header, ...(put.metadata && { "KV-Metadata": show(put.metadata) }) };
    const { dice, history, plan } = this.#scene;
    const isNamed = dice.optionalChance(plan.namedReplicaPercent);
    const call = await this.#writer.send(at, {
      method: "PUT",
      path: `${isNamed ? `/replicas/${dice.between(1, 3)}` : ""}/keys/${put.key}`,
      query: lifetimeFields(put.lifetime),
      headers,
      body: expand(put.value),
      txn: { if: conditions, then: [put] },
      toAnswer: (each) => answerWith(each, Number(each.status === 201), true),
    });
    if (isOk(call)) this.#values.etags.set(put.key, revisionOf(call)!);
    if (isNamed) history.count("puts at a named replica");
    if (dice.chance(20)) await this.#reads.get(at, { level: "bounded", past: null }, put.key);
  }

  /** A put without a condition, a lifetime or a retry, by which a check measures the store. */
  probe(at: Place, fault: PlannedFault | null = null): Promise<Call> {
    const value = `~v${this.#scene.nextId()}~*1`;
    const put = {
      op: "put",
      key: this.#scene.dice.pick(valueKeys),
      value,
      metadata: null,
      lifetime: null,
    } as const;
    this.#values.noteSent(put.key, value);
    return this.#writer.send(at, {
      method: "PUT",
      path: `/keys/${put.key}`,
      body: expand(value),
      fault,
      txn: { if: [], then: [put] },
      toAnswer: (each) => answerWith(each, Number(each.status === 201), true),
      protections: [null],
    });
  }

  async delete(at: Place): Promise<void> {
    const key = this.#scene.dice.pick([...valueKeys, ...counterKeys]);
    const [conditions, headers] = this.#values.precondition(key);
    await this.#writer.send(at, {
      method: "DELETE",
      path: `/keys/${key}`,
      headers,
      txn: { if: conditions, then: [{ op: "delete", key }] },
      toAnswer: (call) => {
        const deleted = Number(call.headers.get("KV-Deleted"));
        return answerWith(call, deleted, deleted > 0);
      },
    });
  }

  async deleteRange(at: Place): Promise<void> {
    const query = {
      prefix: this.#scene.dice.pick(["k/", "q/", "t/", "t/", ""]),
      limit: this.#scene.dice.pick([2, 1000, 1000]),
    };
    await this.#writer.send(at, {
      method: "DELETE",
      path: "/keys",
      query: query.prefix === "" ? { ...query, all: "true" } : query,
      txn: { if: [], then: [{ op: "delete_prefix", ...query }] },
      toAnswer: (call) => answerWith(call, call.json.deleted, call.json.deleted > 0),
    });
  }

  /** Each branch that writes also creates a key of its own, by which the watches identify it. */
  transact(at: Place): Promise<unknown> {
    const { dice } = this.#scene;
    const operation = (): Operation => {
      const key = dice.pick(valueKeys);
      return dice.weighted<() => Operation>([
        [5, () => this.#values.newPut(key, false)],
        [4, () => ({ op: "get", key: dice.pick(allKeys) })],
        [2, () => ({ op: "delete", key })],
        [2, () => ({ op: "touch", key, lifetime: this.#values.lifetime() })],
        [1, () => ({ op: "delete_prefix", prefix: dice.pick(["q/", "t/"]) })],
        [
          3,
          () => ({
            op: "increment",
            key: dice.pick(counterKeys),
            by: dice.between(1, 3),
            ...(dice.chance(30) && { max: 6 }),
            ...(dice.chance(50) && { ttlMs: dice.pick(this.#scene.plan.ttls) }),
          }),
        ],
      ])();
    };
    const branch = (): Operation[] => [
      ...Array.from({ length: dice.between(1, 4) }, operation),
      { op: "put", key: `t/${this.#scene.nextId()}`, value: "x", metadata: null, lifetime: null },
    ];
    const key = dice.pick(allKeys);
    const lock = this.#values.locks.at(-1);
    const conditions = dice.pick<Condition[]>([
      [],
      [{ key, exists: dice.chance(50) }],
      [{ key, revision: this.#values.etags.get(key) ?? 0 }],
      [{ key, version: { lt: 3 } }],
      lock === undefined ? [] : [{ key: lock.key, create_revision: lock.token }],
    ]);
    return this.sendTransaction(at, {
      if: conditions,
      then: branch(),
      ...(dice.chance(40) && { else: branch() }),
    });
  }

  touchOrIncrement(at: Place): Promise<unknown> {
    const { dice } = this.#scene;
    const operation = dice.pick<Operation>([
      { op: "touch", key: dice.pick(valueKeys), lifetime: this.#values.lifetime() },
      { op: "increment", key: "n/a", by: 1 },
      { op: "increment", key: "n/b", by: 1, ttlMs: this.#scene.plan.ttls[1]! },
    ]);
    return this.sendTransaction(at, { if: [], then: [operation] });
  }

  /** Puts more expiring keys than one revision can remove. */
  putMany(at: Place): Promise<unknown> {
    const lifetime = { ttlMs: this.#scene.dice.pick(this.#scene.plan.ttls) };
    const putsFrom = (first: number): Operation[] => {
      const value = `~v${this.#scene.nextId()}~*1`;
      return Array.from({ length: 100 }, (_, i) => ({
        op: "put",
        key: `a/${first + i}`,
        value,
        metadata: null,
        lifetime,
      }));
    };
    return Promise.all(
      [100, 200, 300].map((first) => this.sendTransaction(at, { if: [], then: putsFrom(first) })),
    );
  }

  async import(at: Place): Promise<void> {
    const puts = ["k/a", "q/b"].map((key) =>
      Object.assign(this.#values.newPut(key, false), { lifetime: null }),
    );
    const body = show(puts.map((put) => Object.assign(toJsonOperation(put), { op: undefined })));
    await this.#writer.send(at, {
      method: "POST",
      path: "/import",
      query: { overwrite: "true" },
      body,
      txn: { if: [], then: puts },
      toAnswer: ({ json }) => ({
        branch: "then",
        results: [],
        revision: json.revision,
        hasChanged: true,
      }),
      protections: [null],
    });
  }

  sendTransaction(at: Place, txn: Transaction): Promise<unknown> {
    const body = show({
      if: txn.if.map(toJsonCondition),
      then: txn.then.map(toJsonOperation),
      else: txn.else?.map(toJsonOperation),
    });
    return this.#writer.send(at, {
      method: "POST",
      path: "/txn",
      body,
      txn,
      toAnswer: answerOfTransaction,
    });
  }
}

function answerOfTransaction({ json }: Call): Answer {
  const results = (json.results as Json[]).map((each) =>
    each.op === "get"
      ? each.found
        ? shownInJson(each)
        : null
      : Number(each.created ?? each.deleted ?? each.found ?? each.value),
  );
  const hasChanged = (json.results as Json[]).some(
    (each, i) =>
      each.op === "put" || each.op === "increment" || (each.op !== "get" && results[i] !== 0),
  );
  return {
    branch: json.succeeded ? "then" : "else",
    results,
    revision: json.revision,
    hasChanged,
  };
}
