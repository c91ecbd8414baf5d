import type { Region } from "../../src/base/regions.ts";
import type { Code } from "../../test/fixtures/recorded-code.ts";
import type { Case } from "./cases.ts";
import { type Sample, Trial } from "./trial.ts";

export interface Plan {
  readonly clients: readonly Region[];
  /** The number of requests from each region. */
  readonly samples: number;
  readonly seed: number;
}

/** The request with the median time, for each region of the clients. */
export type Medians = ReadonlyMap<Region, Sample>;

/** @param released runs in place of the present build. */
export function measure(
  given: Case,
  { clients, samples, seed }: Plan,
  released?: Code,
): Promise<Medians> {
  const trial = new Trial(given, seed, released);
  return trial.world.run(async () => {
    await trial.prepare();
    const medians = new Map<Region, Sample>();
    for (const from of clients) {
      const all: Sample[] = [];
      while (all.length < samples) all.push(await trial.sample(from));
      medians.set(from, all.sort((a, b) => a.ms - b.ms)[Math.floor(samples / 2)]!);
    }
    return medians;
  });
}
