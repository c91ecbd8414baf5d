/**
 * Shows where the leader of three replicas spends processor time under load: `npm run bench:profile
 * -- CONNECTIONS GETS` (default 64 0). Each replica has its own process. Prints the functions with the
 * most samples of the runtime's inspector, except those while it was idle.
 */
import { freePorts } from "../test/support/free-ports.ts";
import { Inspector } from "../test/support/inspector.ts";
import { measure } from "./load/measure.ts";
import { startSeparately } from "./deployed/start.ts";

const [connections = 64, gets = 0] = process.argv.slice(2).map(Number);
const seconds = 5;

interface ProfileNode {
  readonly id: number;
  readonly children?: readonly number[];
  readonly callFrame: {
    readonly functionName: string;
    readonly url: string;
    readonly lineNumber: number;
  };
}

interface Profile {
  readonly nodes: readonly ProfileNode[];
  readonly samples: readonly number[];
}

/** Maps each profile node to its call stack, innermost function first. */
function pathsOf(nodes: readonly ProfileNode[]): Map<number, readonly string[]> {
  const callers = new Map<number, number>();
  for (const { id, children = [] } of nodes) for (const child of children) callers.set(child, id);
  const paths = new Map<number, readonly string[]>();
  // Callers precede the functions that they call.
  for (const { id, callFrame } of nodes) {
    const { functionName, lineNumber } = callFrame;
    const name = `${functionName || "(anonymous)"}:${lineNumber + 1}`;
    paths.set(id, [name].concat(paths.get(callers.get(id) ?? -1) ?? []));
  }
  return paths;
}

function table(title: string, shares: ReadonlyMap<string, number>, all: number): void {
  console.log(`\n${title}`);
  const most = [...shares].sort(([, a], [, b]) => b - a).slice(0, 45);
  for (const [name, count] of most) {
    console.log(`${((100 * count) / all).toFixed(1).padStart(6)} %  ${name}`);
  }
}

const [port] = await freePorts(1);
const subject = await startSeparately("quorumkv", { inspectorPort: port! });
try {
  const load = { connections, seconds, gets, valueBytes: 100, keys: 1000 };
  await measure(subject, { ...load, seconds: null });
  await measure(subject, { ...load, seconds: 2 });
  const inspector = await Inspector.open(`127.0.0.1:${port}`);
  await inspector.call("Profiler.enable");
  await inspector.call("Profiler.setSamplingInterval", { interval: 200 });
  await inspector.call("Profiler.start");
  const { perSecond, p50Ms, failures } = await measure(subject, load);
  const { profile } = await inspector.call<{ profile: Profile }>("Profiler.stop");
  inspector.close();
  const own = new Map<string, number>();
  const whole = new Map<string, number>();
  const count = (shares: Map<string, number>, name: string): void =>
    void shares.set(name, (shares.get(name) ?? 0) + 1);
  const paths = pathsOf(profile.nodes);
  let busySamples = 0;
  for (const sample of profile.samples) {
    const path = paths.get(sample)!;
    if (path[0]!.startsWith("(idle)")) continue;
    busySamples++;
    count(own, path[0]!);
    for (const name of new Set(path)) count(whole, name);
  }
  console.log(`${perSecond.toFixed(0)} a second, p50 ${p50Ms.toFixed(2)} ms, ${failures} failed`);
  table("functions, by their own time", own, busySamples);
  table("functions, with all that they call", whole, busySamples);
} finally {
  await subject.stop();
}
