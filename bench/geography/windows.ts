import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { defaultSizes } from "../../src/raft/config.ts";
import { table } from "../markdown.ts";
import type { Flow } from "./flow.ts";

/** Entries that a leader may have in flight to a follower. */
const windows = [1, 2, 3, 4, 8] as const;
const roundTrips = [30, 60, 100, 200] as const;

/** Measures the effect of a larger window. */
export function measureWindows(): string {
  const [few, many] = [6, Infinity].map((connections) =>
    windows.map((window) => flowsAt(window, connections)),
  );
  const rows = (flows: readonly (readonly Flow[])[]): string[][] =>
    windows.map((window, i) =>
      [
        window === defaultSizes.maxInflightMessages ? `**${window}** (current)` : String(window),
      ].concat(flows[i]!.map(({ perSecond, p50Ms }) => `${perSecond.toFixed(0)} / ${p50Ms}`)),
    );
  const head = ["entries in flight", ...roundTrips.map((ms) => `${ms} ms`)];
  return `**Puts per second / median ms** of 32 clients near the leader, by the round trip between replicas. With six connections for each object:

${table(head, rows(few!))}
With unlimited connections:

${table(head, rows(many!))}`;
}

/**
 * The window is a constant that is read when modules are loaded, so each value needs its own
 * process.
 */
function flowsAt(window: number, connections: number): Flow[] {
  const program = join(import.meta.dirname, "flow-main.ts");
  const asked = [window, connections, roundTrips.join()].map(String);
  const printed = execFileSync(process.execPath, [...process.execArgv, program, ...asked], {
    encoding: "utf8",
  });
  return JSON.parse(printed) as Flow[];
}
