/** A load generator in its own process. Takes a Job as argument and prints Measured as JSON. */
import { createHistogram } from "node:perf_hooks";
import { Random } from "../../src/raft/random.ts";
import { connect } from "./connection.ts";
import type { Job, Measured } from "./job.ts";

const job = JSON.parse(process.argv[2]!) as Job;
const latencies = createHistogram();
const maxFillRetries = 5;
let failures = 0;
let requests = 0;
let cacheHits = 0;
let nextKey = 0;

async function connection(seed: number, endMs: number): Promise<void> {
  const client = connect(job, () => void cacheHits++);
  const random = new Random(seed);
  const isFilling = job.seconds === null;
  while (isFilling ? nextKey < job.keys : performance.now() < endMs) {
    const key = isFilling ? nextKey++ : random.between(0, job.keys - 1);
    const isGet = !isFilling && random.between(1, 1000) <= job.gets * 1000;
    const startNs = process.hrtime.bigint();
    const request = () => client.request(`k${key}`, isGet);
    let succeeded = await request();
    // The first puts can time out on a busy machine, and each later get of their keys would fail.
    for (let left = isFilling ? maxFillRetries : 0; left > 0 && !succeeded; left--)
      succeeded = await request();
    latencies.record(process.hrtime.bigint() - startNs);
    requests++;
    if (!succeeded) failures++;
  }
  await client.close();
}

const startMs = performance.now();
const endMs = startMs + (job.seconds ?? 0) * 1000;
await Promise.all(Array.from({ length: job.connections }, (_, i) => connection(i + 1, endMs)));
const measured: Measured = {
  requests,
  failures,
  cacheHits,
  seconds: (performance.now() - startMs) / 1000,
  p50Ms: latencies.percentile(50) / 1e6,
  p99Ms: latencies.percentile(99) / 1e6,
};
process.stdout.write(JSON.stringify(measured));
