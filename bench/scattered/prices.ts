/** The prices of traffic that is too low for batchers, but spread over many isolates. */
import type { TrafficLoad } from "../../test/world/applications.ts";
import { table } from "../markdown.ts";
import type { Run } from "./scenario.ts";

const isolates = 300;
const rates = [1, 10, 100];
const requests = 600;

const titles = {
  puts: "put",
  limits: "rate limit",
  gets: "get",
} as const satisfies Partial<Record<TrafficLoad, string>>;

/** Returns a table in Markdown. */
export async function measurePrices(run: Run): Promise<string> {
  const measure = async (load: TrafficLoad, perSecond: number): Promise<string> => {
    const phases = [{ perSecond, seconds: requests / perSecond }];
    const [phase] = (await run({ load, phases, isolates })).phases;
    return phase!.dollars.toFixed(2);
  };
  const rows = (Object.keys(titles) as (keyof typeof titles)[]).map(async (load) => {
    const cells = await Promise.all(rates.map((perSecond) => measure(load, perSecond)));
    return [titles[load] as string].concat(cells);
  });
  return table(["Requests a second", ...rates.map(String)], await Promise.all(rows));
}
