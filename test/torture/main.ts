import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { simulatorMutants as mutants } from "../mutants/mutants.ts";
import { type BatcherMode, batcherModes } from "./cluster.ts";
import { type Family, familyNames, faultPlanOf, fullPlan } from "./families.ts";
import { describeFamily, describeTortureResult, familyHead, isGood } from "./report.ts";
import { type TortureResult, torture } from "./run.ts";

const usage = `Usage: npm run torture -- [options]

Runs each replica in a workerd process of its own and three edges in three more. Clients send requests
while processes are killed and stopped and links are cut. Then the history of the requests is checked.
The run also fails if a healthy majority acknowledges no write for 15 s. Two more namespaces
have values that expire while their groups sleep: reads and watchers must see each expiry.

  --minutes M        duration of the faults (default 1)
  --replicas 1|3|5|7 (default 3)
  --clients N        (default 20)
  --batchers MODE    the edges that use batchers, which are killed and paused too: on (all), mixed (one)
                     or off (default: mixed; on for the family batchers, off for other families)
  --seed N           for faults and requests (default: from the clock, and printed)
  --history FILE     where to write the history (default: in the temporary folder)
  --mutant NAME      run a build with a known mistake, which the check must detect

  --family NAME      run a scenario family on five replicas instead: ${familyNames.join(", ")} or all
  --seconds N        duration of each family (default 30)
  --help             print this text
`;

function readArguments() {
  const string = { type: "string" } as const;
  const { values } = parseArgs({
    options: {
      minutes: { ...string, default: "1" },
      replicas: { ...string, default: "3" },
      clients: { ...string, default: "20" },
      seed: { ...string, default: String(Date.now() % 1_000_000) },
      history: { ...string, default: join(tmpdir(), `quorumkv-history-${process.pid}.jsonl`) },
      seconds: { ...string, default: "30" },
      batchers: string,
      mutant: string,
      family: string,
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) {
    process.stdout.write(usage);
    process.exit(0);
  }
  const positive = (name: "minutes" | "clients" | "seed" | "seconds"): number => {
    const value = Number(values[name]);
    if (Number.isFinite(value) && value > 0) return value;
    throw new Error(`--${name} must be a number above 0, not ${values[name]}`);
  };
  if (!/^[1357]$/.test(values.replicas)) {
    throw new Error(`--replicas must be 1, 3, 5 or 7, not ${values.replicas}`);
  }
  return {
    minutes: positive("minutes"),
    seconds: positive("seconds"),
    clients: positive("clients"),
    seed: positive("seed"),
    replicas: Number(values.replicas),
    history: values.history,
    batchers: values.batchers === undefined ? null : findBatcherMode(values.batchers),
    mutant: values.mutant === undefined ? null : findMutant(values.mutant),
    families: values.family === undefined ? null : findFamilies(values.family),
  };
}

function findBatcherMode(name: string): BatcherMode {
  const mode = batcherModes.find((each) => each === name);
  if (mode !== undefined) return mode;
  throw new Error(`--batchers must be on, mixed or off, not ${name}`);
}

function findMutant(name: string) {
  const mutant = mutants.find((each) => each.name === name);
  if (mutant !== undefined) return mutant;
  throw new Error(
    `unknown mutant ${name}; the mutants are ${mutants.map((m) => m.name).join(", ")}`,
  );
}

function findFamilies(name: string): readonly Family[] {
  if (name === "all") return familyNames;
  const family = familyNames.find((each) => each === name);
  if (family !== undefined) return [family];
  throw new Error(`unknown family ${name}; the families are ${familyNames.join(", ")} and all`);
}

const log = (line: string): void => {
  process.stdout.write(`${(performance.now() / 1000).toFixed(1).padStart(7)} s  ${line}\n`);
};

async function main(): Promise<number> {
  const { minutes, seconds, families, ...rest } = readArguments();
  if (families === null) {
    const batchers = rest.batchers ?? "mixed";
    const plan = fullPlan(rest.replicas, batchers);
    const result = await torture({
      ...rest,
      batchers,
      seconds: minutes * 60,
      plan,
      hasExpiry: true,
      log,
    });
    const head = `seed ${rest.seed}, ${rest.replicas} replicas, ${rest.clients} clients, batchers ${batchers}, history in ${rest.history}`;
    process.stdout.write(`\n${head}\n${describeTortureResult(result, minutes * 60)}\n`);
    return isGood(result) ? 0 : 1;
  }
  const results: [Family, TortureResult][] = [];
  for (const family of families) {
    log(`family ${family}`);
    const plan = faultPlanOf(family);
    const batchers = rest.batchers ?? (family === "batchers" ? "on" : "off");
    results.push([family, await torture({ ...rest, batchers, seconds, plan, replicas: 5, log })]);
  }
  process.stdout.write(`\n${familyHead}\n`);
  for (const [family, result] of results) {
    process.stdout.write(`${describeFamily(family, result)}\n`);
    if (!isGood(result)) process.stdout.write(`${describeTortureResult(result, seconds)}\n`);
  }
  return results.every(([, result]) => isGood(result)) ? 0 : 1;
}

main().then(
  (code) => process.exit(code),
  (error: unknown) => {
    const what = error instanceof Error ? (error.stack ?? error.message) : String(error);
    process.stderr.write(`torture: ${what}\n\n${usage}`);
    process.exit(2);
  },
);
