import { QuorumKV, QuorumKVError } from "../../../../src/client/index.ts";
import type { Audit, LogEntry, LogHistory } from "../oracle/log.ts";
import { edges } from "../plan.ts";
import type { Scene } from "../scene.ts";
import { second } from "../time.ts";

export const prefix = "log/";

/** Faults, restores and rebuilds explain these errors of an append. */
const usualErrors =
  /^(no_leader|unavailable|outcome_unknown|overloaded|timeout|connection_failed|retry_after_restore|bad_time_floor)$/;

/** Numbers the stores, since the clients of one process share what they know about a URL. */
let stores = 0;

/** Appends to one log, and follows it. */
export class LogClients {
  readonly log: LogHistory = { appends: [], audits: [], cuts: [], followers: [], trimmedUpTo: "" };
  /** The highest key that any client has got. */
  highest = "";
  readonly #scene: Scene;
  readonly #url = `https://log-${++stores}.example`;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  /** Each request goes to a random isolate of one region. */
  client(lostPercent = 0): QuorumKV {
    const { dice, world } = this.#scene;
    const region = dice.pick(edges);
    const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
      const response = await world
        .binding(region, { isolate: dice.between(0, 3) })
        .fetch(url, init);
      if (dice.optionalChance(lostPercent)) throw new TypeError("the connection was lost");
      return response;
    };
    const options = { namespace: "shop", timeout: dice.pick(["1s", "2s", "5s"]), warn() {} };
    return new QuorumKV({ url: this.#url, fetch: fetch as never, ...options });
  }

  /** Appends one to three values. With an idempotency key, the application retries, sometimes also after a success. */
  async append(): Promise<void> {
    const scene = this.#scene;
    const { dice, history, world } = scene;
    const values = Array.from({ length: dice.pick([1, 1, 2, 3]) }, () => `v${scene.nextId()}`);
    const idempotencyKey = dice.chance(40) ? values[0]! : null;
    // A watch omits a long value.
    const padding = dice.chance(1) ? " ".repeat(200_000) : "";
    const start = { began: scene.nextMoment(), after: this.highest };
    const responses: string[][] = [];
    let isInDoubt = false;
    for (let left = idempotencyKey === null ? 1 : 4; left > 0; left--) {
      const txn = this.client(8).txn(idempotencyKey === null ? {} : { idempotencyKey });
      for (const value of values) txn.append(prefix, value + padding);
      try {
        const keys = ((await txn.commit()).results as { key: string }[]).map(({ key }) => key);
        if (responses.push(keys) > 1) history.count("appends: retries after a success");
        this.#see(keys.at(-1)!);
        history.count("appends: successes");
        if (dice.chance(70)) break;
      } catch (error) {
        if (!(error instanceof QuorumKVError)) throw error;
        isInDoubt ||= error.outcome !== "not_applied";
        this.#checkError(error);
      }
      if (left > 1) await world.pause(dice.between(0, 2 * second));
    }
    scene.trace(() => `append ${values.join()}: ${responses.join(" ")} ${isInDoubt ? "?" : ""}`);
    const ended = scene.nextMoment();
    for (const [i, value] of values.entries()) {
      const keys = responses.map((each) => each[i]!);
      this.log.appends.push({ ...start, ended, value, keys, isInDoubt });
    }
  }

  /** Follows the log until `signal` ends it. Now and then, the reader begins again at its last key. */
  async follow(signal: AbortSignal): Promise<void> {
    const { dice, history } = this.#scene;
    const entries: LogEntry[] = [];
    this.log.followers.push(entries);
    try {
      for (;;) {
        const after = entries.at(-1)?.[0] ?? null;
        for await (const { key, value } of this.client(3).follow({ prefix, after, signal })) {
          entries.push([key, value.trim()]);
          this.#see(key);
          history.count("appends: followed entries");
          if (dice.chance(3)) break;
        }
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /** Lists the whole log. The store must have no fault. */
  async audit(): Promise<Audit> {
    const scene = this.#scene;
    const began = scene.nextMoment();
    const listed = await this.persist(() => Array.fromAsync(this.client().entries({ prefix })));
    const entries = listed.map(({ name, value }): LogEntry => [name, value.trim()]);
    this.#see(entries.at(-1)?.[0] ?? "");
    const audit = { began, ended: scene.nextMoment(), entries };
    this.log.audits.push(audit);
    return audit;
  }

  /** Deletes the entries that all followers have received. */
  async trim(): Promise<void> {
    const { history, world } = this.#scene;
    const last = this.log.followers.map((each) => each.at(-1)?.[0] ?? "").toSorted()[0]!;
    if (last === "") return;
    this.log.trimmedUpTo = last;
    const { status } = await world.ask("enam", "DELETE", `/keys?prefix=${prefix}&end=${last}%00`);
    if (status === 200) history.count("appends: trims");
  }

  /** Retries an operator's work while the store recovers from its faults. */
  async persist<T>(work: () => Promise<T>): Promise<T> {
    for (let left = 20; ; left--) {
      try {
        return await work();
      } catch (error) {
        if (left === 0) throw error;
        await this.#scene.world.pause(3 * second);
      }
    }
  }

  #see(key: string): void {
    if (key > this.highest) this.highest = key;
  }

  #checkError({ code, message, outcome }: QuorumKVError): void {
    const { history } = this.#scene;
    history.count(`appends: ${code}, ${outcome}`);
    if (!usualErrors.test(code)) history.find("error", `an append gets ${code}: ${message}`);
  }
}
