/**
 * Measures latency and faults on workerd with delayed links between regions, beside etcd: `npm run bench -- regions`.
 * docs/internals/benchmarks.md describes the method. Fails if an increment is lost or doubled.
 *
 * `--seconds S` sets the length of each scenario. Arguments name the scenarios to run:
 *
 * - busy, rare, first: latencies of a busy namespace, of sleeping ones, and of sleeping ones from new isolates.
 * - new, sleeping: the first call to a new or a sleeping namespace, while the process in enam is stopped.
 * - kill, freeze: the leader's process gets SIGKILL or SIGSTOP.
 * - slow, cut: the links of enam take 0.7 s longer, or the link between enam and wnam loses all messages.
 * - distant: no fault, but the clients are in oc and have a timeout of 500 ms.
 */
import { fork } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { cpus, loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { etcdVersion } from "../peers/etcd.ts";
import { type Result, describeFailures, describeFaults, describeLatencies } from "./report.ts";
import { type Scenario, scenarios } from "./scenarios.ts";
import { type Measurement, existingNamespacesOf } from "./traffic.ts";

const maxSeconds = 600;
/** A scenario is ended if it takes this much longer than its measurement. */
const maxOverheadMs = (scenario: Scenario): number =>
  90_000 + 1000 * existingNamespacesOf(scenario).length;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seconds: { type: "string" } },
});
const allNames = Object.keys(scenarios);
const names = positionals.length > 0 ? positionals : allNames;
if (!names.every((name) => allNames.includes(name)))
  throw new Error(`the scenarios are ${allNames.join(", ")}`);
const givenSeconds = values.seconds === undefined ? null : Number(values.seconds);
if (givenSeconds !== null && !(givenSeconds >= 1 && givenSeconds <= maxSeconds))
  throw new Error(`--seconds must be from 1 to ${maxSeconds}`);

const interruption = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
  process.on(signal, () => interruption.abort());

/** Resolves when all processes of the scenario have ended; with null after an error or a signal. */
async function runScenario(name: string, scenario: Scenario): Promise<Measurement[] | null> {
  const { seconds } = scenario;
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-bench-regions-"));
  const child = fork(
    join(import.meta.dirname, "run-scenario.ts"),
    [name, String(seconds), folder],
    {
      signal: interruption.signal,
      timeout: Math.ceil(seconds * 1000) + maxOverheadMs(scenario),
    },
  );
  let measurements: Measurement[] | null = null;
  child.on("message", (message) => (measurements = message as Measurement[]));
  child.on("error", (error) => console.error(interruption.signal.aborted ? "interrupted" : error));
  await new Promise((resolve) => child.on("close", resolve));
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  return measurements;
}

const version = etcdVersion();
const peer = version === null ? "etcd is not installed, so quorumkv ran alone" : `etcd ${version}`;
const loads = [loadavg()[0]!];
const results: Result[] = [];
let isComplete = true;
for (const name of names) {
  const scenario = { ...scenarios[name]!, seconds: givenSeconds ?? scenarios[name]!.seconds };
  console.log(`${name}: ${scenario.title}, ${scenario.seconds} s`);
  const measurements = await runScenario(name, scenario);
  if (measurements === null) {
    console.error(`${name} did not finish`);
    isComplete = false;
    break;
  }
  loads.push(loadavg()[0]!);
  for (const measurement of measurements) {
    const result = { ...measurement, scenario };
    results.push(result);
    console.log(`  ${result.store}: ${describeFailures(result)}`);
    for (const violation of result.violations)
      console.error(`  ${result.store}: VIOLATION: ${violation}`);
  }
}

const machine = `${cpus().length} cores (${cpus()[0]!.model.trim()})`;
const load = `load average ${loads[0]!.toFixed(1)} before the run, and at most ${Math.max(...loads).toFixed(1)} between scenarios`;
const conditions = `${machine}; ${load}; ${peer}.\n\n`;
const latencies = describeLatencies(results);
const faults = describeFaults(results);
console.log(`\n${conditions}${latencies}\n${faults}`);
if (!isComplete || results.some(({ violations }) => violations.length > 0)) process.exitCode = 1;
