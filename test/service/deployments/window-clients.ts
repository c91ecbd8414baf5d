/** Clients that send each request through an old or a new edge, and record what they are told. */
import type { Region } from "../../../src/base/regions.ts";
import { checkLinearizability } from "../../../src/linearizability/checker.ts";
import type { Operation, OperationStatus } from "../../../src/linearizability/operation.ts";
import { checkRevisions } from "../../../src/linearizability/revisions.ts";
import type { Build } from "../../support/clusters/rolling-cluster.ts";
import type { Dice } from "../../world/walk/dice.ts";
import type { TimedResponse } from "../../world/world.ts";
import type { Deployment } from "./releases.ts";

const largeBytes = 1024 * 1024 + 1000;
const lockTtlMs = 8000;

export interface Exchange extends TimedResponse {
  readonly edge: Build;
  readonly request: string;
  readonly sentMs: number;
  /** The fields of a problem. */
  readonly problem: { code: string; outcome: string; detail: string } | null;
}

/** The time in which a client may rely on its lock. */
interface Holding {
  readonly token: number;
  readonly fromMs: number;
  readonly untilMs: number;
}

function statusOf({ problem }: Exchange): OperationStatus {
  if (problem === null || ["key_not_found", "precondition_failed"].includes(problem.code))
    return "ok";
  return problem.outcome === "not_applied" ? "fail" : "info";
}

const revisionOf = ({ status, headers }: Exchange): { rev?: number } =>
  status < 300 && headers.has("ETag") ? { rev: Number(JSON.parse(headers.get("ETag")!)) } : {};

export class Clients {
  readonly exchanges: Exchange[] = [];
  /** The operations on the keys of each namespace. */
  readonly histories = new Map<string, Operation[]>();
  readonly holdings: Holding[] = [];
  readonly #store: Deployment;
  readonly #dice: Dice;
  readonly #origins: readonly Region[];
  readonly #findings: string[] = [];
  /** The values of the acquisitions that have had no effect, and those that reads of the lock have found. */
  readonly #holders = { refused: new Set<string>(), seen: new Set<string>() };
  #count = 0;

  constructor(store: Deployment, dice: Dice, origins: readonly Region[]) {
    this.#store = store;
    this.#dice = dice;
    this.#origins = origins;
  }

  /** Sends a request from a random region, to an isolate that has served earlier requests, or to a new one. */
  async send(edge: Build, method: string, path: string, init: RequestInit = {}): Promise<Exchange> {
    const { world } = this.#store;
    const isolate = this.#dice.chance(25) ? 2 + this.#count++ : Number(edge === "present");
    const sentMs = world.agenda.nowMs;
    this.#store.edge = edge;
    const from = this.#dice.pick(this.#origins);
    const response = await world.ask(from, method, `/v1/ns/${path}`, { ...init, isolate });
    const problem = response.status < 400 ? null : JSON.parse(response.text);
    const exchange = { ...response, edge, request: `${method} ${path}`, sentMs, problem };
    this.exchanges.push(exchange);
    return exchange;
  }

  async put(edge: Build, namespace: string, key: string, { isLarge = false } = {}) {
    const input = `${isLarge ? "large" : "value"}-${this.#count++}`;
    const body = input.padEnd(isLarge ? largeBytes : 0);
    const exchange = await this.send(edge, "PUT", `${namespace}/keys/${key}`, { body });
    this.#record(namespace, exchange, { op: "put", key, input }, {});
    return exchange;
  }

  /** @param revision 0 if the key must have no value. */
  async putIf(edge: Build, namespace: string, key: string, revision: number): Promise<void> {
    const body = `value-${this.#count++}`;
    const headers = revision === 0 ? { "If-None-Match": "*" } : { "If-Match": `"${revision}"` };
    const exchange = await this.send(edge, "PUT", `${namespace}/keys/${key}`, { body, headers });
    const input = { from_rev: revision, to: body };
    this.#record(namespace, exchange, { op: "cas", key, input }, { output: exchange.status < 300 });
  }

  /** Returns the revision of the value; 0 if the key has none, or if the read has failed. */
  async get(edge: Build, namespace: string, key: string): Promise<number> {
    const exchange = await this.send(edge, "GET", `${namespace}/keys/${key}`);
    const output = exchange.status === 200 ? exchange.text.trimEnd() : null;
    if (output?.startsWith("large") && exchange.text.length !== largeBytes)
      this.#findings.push(`${output} has ${exchange.text.length} bytes`);
    this.#record(namespace, exchange, { op: "get", key }, { output });
    return revisionOf(exchange).rev ?? 0;
  }

  /** The condition makes the response tell whether the key had a value. */
  async delete(edge: Build, namespace: string, key: string): Promise<void> {
    const headers = { "If-Match": "*" };
    const exchange = await this.send(edge, "DELETE", `${namespace}/keys/${key}`, { headers });
    this.#record(namespace, exchange, { op: "delete", key }, { output: exchange.status < 300 });
  }

  /** Deletes a namespace that has only this key. */
  async deleteNamespace(edge: Build, namespace: string, key: string): Promise<void> {
    const exchange = await this.send(edge, "DELETE", `${namespace}?confirm=${namespace}`);
    this.#record(namespace, exchange, { op: "delete", key }, { output: true });
  }

  /** Acquires the lock, holds it for a while, and releases it, perhaps through another edge. */
  async useLock(edge: () => Build, namespace: string): Promise<void> {
    const { world } = this.#store;
    const path = `${namespace}/locks/lock`;
    const body = `holder-${this.#count++}`;
    const acquired = await this.send(edge(), "POST", `${path}?ttl=${lockTtlMs / 1000}s`, { body });
    const fromMs = world.agenda.nowMs;
    if (statusOf(acquired) === "fail") this.#holders.refused.add(body);
    this.#holders.seen.add((await this.send(edge(), "GET", `${namespace}/keys/lock`)).text);
    if (acquired.problem !== null) return;
    await world.pause(this.#dice.between(0, 1500));
    const { token } = JSON.parse(acquired.text);
    const untilMs = Math.min(world.agenda.nowMs, acquired.sentMs + lockTtlMs);
    this.holdings.push({ token, fromMs, untilMs });
    await this.send(edge(), "DELETE", `${path}?token=${token}`);
  }

  /** Describes each contradiction between the responses. */
  get violations(): string[] {
    const found = [...this.#findings];
    for (const [namespace, history] of this.histories) {
      const result = checkLinearizability(history);
      if (result.type !== "linearizable")
        found.push(`${namespace}: ${"explanation" in result ? result.explanation : result.type}`);
      // Two groups of one namespace would assign the same revisions.
      const contradiction = checkRevisions(history);
      if (contradiction !== null) found.push(`${namespace}: ${contradiction}`);
    }
    const holdings = this.holdings
      .filter(({ fromMs, untilMs }) => fromMs < untilMs)
      .toSorted((a, b) => a.fromMs - b.fromMs);
    for (const [i, later] of holdings.slice(1).entries()) {
      const { token, untilMs } = holdings[i]!;
      if (later.fromMs < untilMs || later.token <= token)
        found.push(`the lock had the holders ${token} and ${later.token}`);
    }
    for (const holder of this.#holders.refused)
      if (this.#holders.seen.has(holder)) found.push(`${holder} was refused, but had the lock`);
    return found;
  }

  /** @param result the fields that only an acknowledged operation has. */
  #record(namespace: string, exchange: Exchange, request: object, result: object): void {
    const status = statusOf(exchange);
    const operation = {
      client: `${exchange.edge}#${this.#count++}`,
      call: exchange.sentMs * 1e6,
      return: this.#store.world.agenda.nowMs * 1e6,
      status,
      ...request,
      ...(status === "ok" && { ...result, ...revisionOf(exchange) }),
    } as Operation;
    this.histories.set(namespace, [...(this.histories.get(namespace) ?? []), operation]);
  }
}
