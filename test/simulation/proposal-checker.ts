import { type ClientCommand, type Command, isTimeDependent } from "../../src/kv/command.ts";
import { fromBytes } from "../../src/protocol/codec.ts";
import { check } from "../invariants/check.ts";
import type { Step } from "../invariants/incarnation.ts";
import type { Simulation } from "./simulation.ts";

/** The first append of a leader skips the rest of the millisecond of its last tick (Z2). A few leaders in a row can do that. */
const maxAppendLeadMs = 3;

/** Checks that leaders propose no time ahead of their clocks, and no earlier one for a time to live. */
export class ProposalChecker {
  readonly #simulation: Simulation;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
  }

  stepped({ replica, input, output }: Step): void {
    if (input.type !== "propose") return;
    for (const { type, data } of output.persist?.entries ?? []) {
      if (type !== "command") continue;
      this.#isOfNow(replica.id, fromBytes<Command[]>(data));
    }
  }

  #isOfNow(id: string, commands: readonly Command[]): void {
    if (!this.#simulation.clocksAreRight) return;
    const { nowMs } = this.#simulation.scheduler;
    const leadMs = this.#simulation.hasAppends ? maxAppendLeadMs : 0;
    const needsTime = commands.some((each) => isFromClient(each) && isTimeDependent(each));
    for (const command of commands) {
      if (command.type !== "tick") continue;
      check(
        command.nowMs <= nowMs + leadMs,
        "expiry",
        () => `${id} proposes a later time than ${nowMs}`,
      );
      const isLate = needsTime && command.nowMs < nowMs;
      check(!isLate, "expiry", () => `${id} counts a lifetime from ${command.nowMs}, not ${nowMs}`);
    }
  }
}

const isFromClient = (command: Command): command is ClientCommand => "requestId" in command;
