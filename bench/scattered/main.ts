/** `npm run bench -- load`: scattered traffic on the simulated platform. docs/internals/benchmarks.md describes the model, and `--help` the options. */
import { parseArgs } from "node:util";
import { applications, type TrafficLoad } from "../../test/world/applications.ts";
import { trafficEvents } from "../../test/world/traffic.ts";
import { writeMeasured } from "../markdown.ts";
import { applicationRows, steadyRows } from "./application-rows.ts";
import { Pool } from "./pool.ts";
import { measurePrices } from "./prices.ts";
import { printPhases, printSeries } from "./print.ts";
import { defaultIsolates, measureRows } from "./report.ts";
import { rateRows, rows } from "./rows.ts";
import type { Run, Scenario } from "./scenario.ts";
import { simulate } from "./simulate.ts";
import { registryRows, tokenPriceRows } from "./token-rows.ts";
import { usage } from "./usage.ts";

if (process.argv.includes("--help")) {
  console.log(usage);
  process.exit();
}

const { values } = parseArgs({
  options: {
    isolates: { type: "string" },
    slowdown: { type: "string" },
    table: { type: "string", multiple: true },
    // The rows of goals.
    only: { type: "string", multiple: true },
    seeds: { type: "string" },
    seconds: { type: "string" },
    jobs: { type: "string", default: "1" },
    // One scenario.
    load: { type: "string", default: "mixed" },
    phases: { type: "string" },
    gets: { type: "string" },
    event: { type: "string" },
    namespaces: { type: "string", default: "1" },
    tokens: { type: "string" },
    revoked: { type: "string" },
    "revoke-at": { type: "string", multiple: true },
    lifetime: { type: "string", default: "600" },
    queue: { type: "string", default: "1000" },
    "cold-start": { type: "string" },
    seed: { type: "string", default: "1" },
    batchers: { type: "string", default: "auto" },
    "no-retries": { type: "boolean", default: false },
    plain: { type: "boolean", default: false },
    cold: { type: "boolean", default: false },
    series: { type: "boolean", default: false },
    step: { type: "string", default: "1000" },
  },
});

function oneOf<Name extends string>(option: string, given: string, names: readonly Name[]): Name {
  if (names.includes(given as Name)) return given as Name;
  throw new Error(`--${option} must be one of ${names.join(", ")}`);
}

function positive(option: string, given: string | undefined, unit?: number): number {
  const value = Number(given);
  if (value > 0 && (unit === undefined || value % unit === 0)) return value;
  const expected = unit === undefined ? "number" : `multiple of ${unit}`;
  throw new Error(`--${option}: ${given} is not a positive ${expected}`);
}

const givenIsolates =
  values.isolates === undefined ? null : positive("isolates", values.isolates, 1);
const isolates = givenIsolates ?? defaultIsolates;
const slowdown = values.slowdown === undefined ? null : positive("slowdown", values.slowdown);

function parseAccess(): Scenario["access"] {
  const { tokens, revoked, "revoke-at": times } = values;
  if ((tokens ?? revoked ?? times) === undefined) return undefined;
  if (values.plain) throw new Error("--plain has no tokens");
  return {
    tokens: tokens === "root" ? 0 : positive("tokens", tokens ?? "1", 1),
    revoked: revoked === undefined ? 0 : positive("revoked", revoked, 1),
    revocationSeconds:
      times?.map((seconds) => Math.max(3, positive("revoke-at", seconds, 1))) ?? [],
  };
}

function parseScenario(phases: string): Scenario {
  if (values.plain && values.load === "limits") throw new Error("--plain has no rate limits");
  const event =
    values.event === undefined ? undefined : oneOf("event", values.event, trafficEvents);
  return {
    load: oneOf("load", values.load, Object.keys(applications) as TrafficLoad[]),
    gets: values.gets === undefined ? 0 : positive("gets", values.gets),
    phases: phases.split(",").map((phase, i, all) => {
      const [perSecond, seconds] = phase.split("x");
      return {
        perSecond: positive("phases", perSecond),
        seconds: positive("phases", seconds, 0.25),
        event: i === all.length - 1 ? event : undefined,
      };
    }),
    isolates,
    namespaces: positive("namespaces", values.namespaces, 1),
    access: parseAccess(),
    lifetimeSeconds: positive("lifetime", values.lifetime),
    slowdown: slowdown ?? 1,
    maxQueueMs: positive("queue", values.queue),
    coldStartMs:
      values["cold-start"] === undefined ? undefined : positive("cold-start", values["cold-start"]),
    seed: positive("seed", values.seed, 1),
    hasRetries: !values["no-retries"],
    isPlain: values.plain,
    isWarm: !values.cold,
    stepMs: positive("step", values.step, 250),
    vars: { BATCHERS: oneOf("batchers", values.batchers, ["auto", "on", "off"]) },
  };
}

async function runScenario(scenario: Scenario): Promise<void> {
  const result = await simulate(scenario);
  printPhases(scenario, result);
  if (values.series) printSeries(result);
  if (result.violations.length > 0) process.exitCode = 1;
}

const publishedOptions = { slowdown: null, isolates: null, seconds: undefined, seeds: null };

/** The tables of the manual, by the names of their markers. */
const tables = {
  rates: (run: Run) => measureRows(rateRows, run, publishedOptions),
  applications: (run: Run) => measureRows(steadyRows, run, { ...publishedOptions, seeds: 3 }),
  scattered: measurePrices,
};

async function writeTables(run: Run): Promise<void> {
  const all = Object.keys(tables) as (keyof typeof tables)[];
  for (const name of values.table?.map((given) => oneOf("table", given, all)) ?? all) {
    const measured = await tables[name](run);
    console.log(`\n${measured}`);
    writeMeasured("internals/benchmarks.md", measured, name);
  }
}

async function runRows(): Promise<void> {
  const { only } = values;
  const all = [...rows, ...applicationRows, ...registryRows, ...tokenPriceRows];
  const chosen = all.filter(
    ({ id }) => only?.some((name) => name === "all" || `${id}-`.startsWith(`${name}-`)) ?? true,
  );
  if (chosen.length === 0)
    throw new Error(`--only must name one of ${all.map(({ id }) => id).join(", ")}`);
  const seeds = values.seeds === undefined ? null : positive("seeds", values.seeds, 1);
  const seconds = values.seconds === undefined ? undefined : positive("seconds", values.seconds, 1);
  const onlyPrints = (only ?? slowdown ?? givenIsolates ?? seconds ?? seeds) !== null;
  if (onlyPrints && values.table !== undefined)
    throw new Error("--table takes no other option than --jobs");
  const pool = new Pool(positive("jobs", values.jobs, 1));
  const run: Run = async (scenario) => {
    const result = await pool.run(scenario);
    if (result.violations.length === 0) return result;
    throw new Error(`${result.violations[0]}, in ${JSON.stringify(scenario)}`);
  };
  try {
    if (onlyPrints)
      await measureRows(chosen, run, { slowdown, isolates: givenIsolates, seconds, seeds });
    else await writeTables(run);
  } finally {
    await pool.close();
  }
}

await (values.phases === undefined ? runRows() : runScenario(parseScenario(values.phases)));
