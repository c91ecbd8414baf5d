import { regions } from "../../src/base/regions.ts";
import { membersOf } from "../../src/raft/membership.ts";
import type { Random } from "../../src/raft/random.ts";
import type { SimulatedEdge } from "./edge.ts";
import type { Simulation } from "./simulation.ts";

/** Enough for many steps; each new replica makes a run slower. */
const maxReplicas = 14;

/**
 * Asks an edge again and again to move the replicas to the clients, which are elsewhere each time. The edge decides by
 * the status that the replicas had some time ago.
 */
export class PlacementReviewer {
  readonly name: string;
  readonly #simulation: Simulation;
  readonly #edge: SimulatedEdge;
  readonly #random: Random;
  #review: Promise<void> | null = null;
  #isOver = false;

  constructor(simulation: Simulation, name: string, edge: SimulatedEdge) {
    this.#simulation = simulation;
    this.name = name;
    this.#edge = edge;
    this.#random = simulation.random(name);
  }

  /** Begins a review unless the last one still runs. */
  begin(): void {
    this.#review ??= this.#act().finally(() => (this.#review = null));
  }

  /** Ends the last review. Later ones only remove replicas that never start. */
  async finish(): Promise<void> {
    this.#isOver = true;
    await this.#review;
  }

  async #act(): Promise<void> {
    const { coverage, configuration } = this.#simulation;
    if (this.#dead !== null) return this.#removeDead(this.#dead);
    if (this.#isOver || configuration.nextId > maxReplicas) return;
    const region = regions[this.#random.between(0, regions.length - 1)]!;
    const body = await this.#send("POST", "/optimize?timeout=3s", region);
    if (body["done"] === true) coverage.record("placement step taken");
    if (body["code"] === "membership_conflict") {
      coverage.record("placement step refused for other members");
    }
  }

  /** A member that never starts. */
  get #dead(): string | null {
    const members = membersOf(this.#simulation.configuration);
    return members.find(({ id }) => this.#simulation.neverStarts(id))?.id ?? null;
  }

  async #removeDead(id: string): Promise<void> {
    const { done } = await this.#send("DELETE", `/members/${id}?timeout=1s`);
    if (done === true) this.#simulation.coverage.record("replica that never starts removed");
  }

  async #send(method: string, path: string, from?: string): Promise<Record<string, unknown>> {
    const clients = from === undefined ? [] : [[from, [1000, 500, 0]] as const];
    const response = await this.#edge.manage(method, path, clients);
    const text = await response.text();
    this.#simulation.trace.note(() => `${this.name}: ${method} ${path} for ${from}: ${text}`);
    return JSON.parse(text) as Record<string, unknown>;
  }
}
