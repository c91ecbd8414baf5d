/**
 * Measures the processor time that workerd takes to check the token of a request and its rights:
 * `npm run bench -- tokens`.
 */
import { cpuSeconds } from "../test/support/measuring/cpu-seconds.ts";
import { median } from "./median.ts";
import { startTokenChecks } from "./stores.ts";

const rounds = 5;
const requests = 20;
const checker = await startTokenChecks();

/** Lets the Worker check 1,000 tokens repeatedly, and returns the time of all these checks in µs. */
async function measure(times: number): Promise<number> {
  const before = cpuSeconds(checker.pids);
  for (let i = 0; i < requests; i++) {
    const response = await fetch(`${checker.origin}/${times}`);
    if (response.status !== 200) throw new Error(await response.text());
  }
  return ((cpuSeconds(checker.pids) - before) * 1e6) / (requests * 1000);
}

try {
  // Also signs the tokens.
  await measure(1);
  const first: number[] = [];
  const later: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const once = await measure(1);
    first.push(once);
    later.push(((await measure(101)) - once) / 100);
  }
  console.log(`first request with a token: ${median(first).toFixed(0)} µs`);
  console.log(`each later request: ${median(later).toFixed(1)} µs`);
} finally {
  await checker.stop();
}
