import type { StorageCall } from "../../../world/object.ts";
import type { World } from "../../../world/world.ts";
import type { Fault, Point } from "./faults.ts";

export const rowLimit = "Exceeded allowed rows written in Durable Objects free tier.";

const limitMs = 20_000;

/** Lets one call of a storage fail. Without a fault, it records the calls. */
export class StorageFault {
  readonly points: Point[] = [];
  readonly findings: string[] = [];
  /** Only calls count that are made while this is true. */
  isArmed = false;
  hasStruck = false;
  /** Is called if the error has ended its instance. */
  onCrash = (): void => {};
  readonly #world: World;
  readonly #fault: Fault | null;
  #count = 0;
  #limitEndMs = -Infinity;

  constructor(world: World, fault: Fault | null) {
    this.#world = world;
    this.#fault = fault;
  }

  readonly intercept = (call: StorageCall): void => {
    if (call.isWrite && this.#world.agenda.nowMs < this.#limitEndMs) throw new Error(rowLimit);
    if (!this.isArmed) return;
    if (this.#fault === null) this.points.push(this.#pointOf(call));
    else if (this.#count++ === this.#fault.at) this.#strike(this.#fault, call);
  };

  #strike({ type }: Fault, { object }: StorageCall): never {
    const { agenda } = this.#world;
    // An instance in its constructor is not in memory yet.
    const instance = object.isInMemory ? object.instance : null;
    let hasCrashed = false;
    this.hasStruck = true;
    if (type === "crash") object.restart();
    if (type === "limit") this.#limitEndMs = agenda.nowMs + limitMs;
    agenda.after(0, () => {
      hasCrashed = instance?.isOver ?? !object.isInMemory;
      if (hasCrashed) this.onCrash();
    });
    agenda.after(object.disk.flushMs[1] + 1, () => {
      if (type === "restart" && !hasCrashed) object.restart();
      // Two more faults would lose a write (B3).
      const isMember = object.hasMeta("group") && !object.hasMeta("left");
      if (isMember && !object.hasMeta("storages") && !object.isDamaged)
        this.findings.push(`${object.name} is a member without the storage ids of its peers`);
    });
    throw new Error(rowLimit);
  }

  #pointOf({ object, statement, values, isWrite }: StorageCall): Point {
    const row = /\bmeta\b/.test(statement) ? String(values[0]) : "";
    const call = `${statement.replaceAll(/\s+/g, " ").slice(0, 30)} ${row}`;
    const places = callers();
    return {
      name: `${object.name}: ${call} in ${places.slice(0, 8).join(" < ")}`,
      stack: [call, ...places].join(),
      turn: `${object.name} ${this.#world.agenda.nowMs}`,
      isWrite,
    };
  }
}

/** Returns the lines of `src` on the stack, without those that only pass a call on. */
function callers(): string[] {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 50;
  const { stack = "" } = new Error("the stack");
  Error.stackTraceLimit = stackTraceLimit;
  const places = stack.match(/(?<=\/src\/(?:[\w-]+\/)*)[\w-]+\.ts:\d+/g) ?? [];
  return places.filter((place) => !/^(metering|whole-changes|alarm-retries|meta)\./.test(place));
}
