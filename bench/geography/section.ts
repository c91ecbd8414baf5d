import type { Chart } from "../plot.ts";

/** A section of docs/internals/geography-simulation.md, with its charts. */
export interface Section {
  readonly text: string;
  readonly charts?: readonly Chart[];
}
