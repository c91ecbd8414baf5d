import type { PlannedFault } from "../../../world/worker-request.ts";
import type { RunningRequest } from "../../../world/world.ts";
import type { Fault, Point } from "./faults.ts";

/** Cancels one request of a life at one step. Without a fault, it records the steps. */
export class RequestFault {
  readonly points: Point[] = [];
  /** Only requests count that are sent while this is true. */
  isArmed = false;
  hasStruck = false;
  readonly #fault: Fault | null;

  constructor(fault: Fault | null) {
    this.#fault = fault;
  }

  /** The fault of the next request. */
  get next(): PlannedFault | null {
    if (!this.isArmed || this.#fault === null) return null;
    return { type: "cancel", atStep: this.#fault.at + 1 - this.points.length };
  }

  /** Waits for the end of a request, and counts its steps. Returns true if the fault has hit it. */
  async count(request: RunningRequest, method: string, path: string): Promise<boolean> {
    if (!this.isArmed) return false;
    await request.ended;
    for (let step = 1; step <= request.steps; step++) {
      const name = `${method} ${path.slice(0, 50)}, step ${step}`;
      const isWrite = method !== "GET" && (step === request.steps || request.callSteps.has(step));
      this.points.push({ name, stack: name, turn: name, isWrite });
    }
    if (this.hasStruck || this.points.length <= (this.#fault?.at ?? Infinity)) return false;
    return (this.hasStruck = true);
  }
}
