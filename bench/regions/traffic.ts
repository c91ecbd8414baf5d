import { setTimeout as sleep } from "node:timers/promises";
import { QuorumKVError } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import type { Scenario } from "./scenarios.ts";
import { type Client, type Store, sampleKey, setupTimeoutMs } from "./store.ts";

export interface Call {
  readonly region: Region;
  readonly method: "get" | "put" | "increment";
  readonly namespace: string;
  readonly key: string;
  /** Times count from the start of the measurement, so they are negative in the warm-up. */
  readonly startMs: number;
  readonly endMs: number;
  /** Null for a success. */
  readonly failure: { readonly code: string; readonly mayBeApplied: boolean } | null;
}

/** The result of one store in one scenario. */
export interface Measurement {
  readonly store: string;
  readonly calls: readonly Call[];
  readonly newTerms: number;
  /** Describes each increment that was lost, doubled, or applied against its error. */
  readonly violations: readonly string[];
}

/** Calls run for this long before the measurement. */
export const warmUpMs = 4000;

const countCalls = ({ seconds, perSecond }: Scenario): number =>
  Math.floor((warmUpMs / 1000 + seconds) * perSecond);

/** The namespaces that get the calls. */
function namespacesOf(scenario: Scenario): string[] {
  const { namespaces } = scenario;
  const length = typeof namespaces === "number" ? namespaces : countCalls(scenario);
  return Array.from({ length }, (_, i) => `bench-${i + 1}`);
}

/** The namespaces that exist before the first call. There is always one, so that the registry exists too. */
export const existingNamespacesOf = (scenario: Scenario): string[] =>
  scenario.namespaces === "new" ? ["other"] : namespacesOf(scenario);

/**
 * Sends the calls of a scenario at its rate, whether or not earlier calls have ended.
 *
 * @param zeroMs the start of the measurement, by `performance.now()`.
 */
export async function sendCalls(store: Store, scenario: Scenario, zeroMs: number): Promise<Call[]> {
  const { clientRegions, perSecond, timeoutMs, write } = scenario;
  const clients = clientRegions.map((_, i) => store.client(i, timeoutMs, scenario.isAlwaysNew));
  const namespaces = namespacesOf(scenario);
  const nowMs = (): number => performance.now() - zeroMs;

  async function send(number: number): Promise<Call> {
    const place = number % namespaces.length;
    // Each namespace gets the reads and writes of all clients in turn.
    const turn = Math.floor(number / namespaces.length) + place;
    const index = turn % clients.length;
    const method = turn % 2 === 0 ? "get" : write;
    const namespace = namespaces[place]!;
    // With a key for each increment, an unknown outcome cannot hide a lost or doubled one.
    const key = method === "increment" ? `counter-${number}` : sampleKey;
    const startMs = nowMs();
    const failure = await clients[index]![method](namespace, key).then(() => null, toFailure);
    return {
      region: clientRegions[index]!,
      method,
      namespace,
      key,
      startMs,
      endMs: nowMs(),
      failure,
    };
  }

  const calls: Promise<Call>[] = [];
  const count = countCalls(scenario);
  for (let number = 0; number < count; number++) {
    // A random time within the call's slot keeps the calls out of step with heartbeats.
    const dueMs = ((number + Math.random()) * 1000) / perSecond - warmUpMs;
    await sleep(Math.max(0, dueMs - nowMs()));
    calls.push(send(number));
  }
  return Promise.all(calls);
}

const toFailure = (error: unknown): Call["failure"] =>
  error instanceof QuorumKVError
    ? { code: error.code, mayBeApplied: error.outcome !== "not_applied" }
    : { code: (error as Error).name === "TimeoutError" ? "timeout" : "error", mayBeApplied: true };

/** Reads the key of each increment, and describes those whose value contradicts the result of the call. */
export async function checkIncrements(
  store: Store,
  scenario: Scenario,
  calls: readonly Call[],
): Promise<string[]> {
  // No fault separates the last client from the majority.
  const client = store.client(scenario.clientRegions.length - 1, setupTimeoutMs);
  const violations: string[] = [];
  const increments = calls.filter(({ method }) => method === "increment");
  for (const namespace of new Set(increments.map((call) => call.namespace))) {
    const own = increments.filter((call) => call.namespace === namespace);
    const counts = await readCounts(
      client,
      namespace,
      own.map(({ key }) => key),
    );
    for (const [i, { key, failure }] of own.entries()) {
      const allowed = failure === null ? [1] : failure.mayBeApplied ? [0, 1] : [0];
      if (allowed.includes(counts[i]!)) continue;
      const result = failure === null ? "a success" : `the error ${failure.code}`;
      violations.push(
        `${key} is ${counts[i]} after ${result}, and must be ${allowed.join(" or ")}`,
      );
    }
  }
  return violations;
}

/** Tries twice, since a short run can end during an election, which fails a read of etcd. */
const readCounts = (
  client: Client,
  namespace: string,
  keys: readonly string[],
): Promise<number[]> => client.counts(namespace, keys).catch(() => client.counts(namespace, keys));
