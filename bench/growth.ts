/**
 * Measures whether puts slow down as a namespace grows: `npm run bench -- growth [--bytes N] KEYS …` (default
 * 1,000 to 1,000,000, with values of 100 bytes). For each number of keys, all written through the log, it prints latency,
 * throughput, processor time, and the time from a restart of all replicas to the first response (the median of 15);
 * then the memory of active groups, for each number in `--groups N,…` (default 1,100,1000).
 */
import { parseArgs } from "node:util";
import { measure } from "./load/measure.ts";
import { median } from "./median.ts";
import { startWithLongTimeouts, startSubject } from "./stores.ts";
import type { Subject } from "./subject.ts";

const { values, positionals } = parseArgs({
  options: {
    bytes: { type: "string", default: "100" },
    groups: { type: "string", default: "1,100,1000" },
  },
  allowPositionals: true,
});
const value = "x".repeat(Number(values.bytes));
const counts = positionals.map(Number);
if (counts.length === 0) counts.push(1000, 10_000, 100_000, 1_000_000);
const groups = values.groups.split(",").map(Number);

const keysUrl = ({ origin, prefix }: Subject): string => `${origin}${prefix}`;

/** Creates the keys from one number to another in large transactions. */
async function fill(subject: Subject, from: number, to: number): Promise<void> {
  const url = keysUrl(subject).replace(/keys\/$/, "txn");
  let next = from;
  const client = async (): Promise<void> => {
    while (next < to) {
      const first = next;
      next = Math.min(next + 128, to);
      const then = Array.from({ length: next - first }, (_, i) => {
        return { op: "put", key: `k${first + i}`, value };
      });
      const response = await fetch(url, { method: "POST", body: JSON.stringify({ then }) });
      if (!response.ok) throw new Error(await response.text());
    }
  };
  await Promise.all(Array.from({ length: 4 }, client));
}

async function firstAnswerMs(subject: Subject): Promise<number> {
  await subject.restart!();
  const startMs = performance.now();
  for (;;) {
    const response = await fetch(`${keysUrl(subject)}k0`);
    await response.arrayBuffer();
    if (response.ok) return performance.now() - startMs;
  }
}

const row = (...cells: readonly string[]): void =>
  console.log(cells.map((cell) => cell.padStart(18)).join(""));

const subject = await startSubject("quorumkv, 3 replicas");
try {
  row("keys", "put p50, 1 conn.", "puts/s, 64 conn.", "processor a put", "restart to answer");
  let filled = 0;
  for (const keys of counts) {
    await fill(subject, filled, keys);
    filled = keys;
    const load = { seconds: 3, gets: 0, valueBytes: 100, keys };
    const one = await measure(subject, { ...load, connections: 1 });
    const many = await measure(subject, { ...load, connections: 64 });
    const restartsMs: number[] = [];
    while (restartsMs.length < 15) restartsMs.push(await firstAnswerMs(subject));
    const restartMs = median(restartsMs);
    const cells = [`${one.p50Ms.toFixed(2)} ms`, many.perSecond.toFixed(0)];
    row(String(keys), ...cells, `${many.cpuUs.toFixed(0)} µs`, `${restartMs.toFixed(0)} ms`);
  }
} finally {
  await subject.stop();
}

const host = await startWithLongTimeouts();
try {
  row("groups awake", "memory");
  let created = 0;
  for (const count of groups) {
    for (; created < count; created++) {
      const url = keysUrl(host).replace("/bench/", `/group-${created}/`);
      const response = await fetch(`${url}a`, { method: "PUT", body: "x" });
      if (!response.ok) throw new Error(await response.text());
    }
    const load = { connections: 1, seconds: 1, gets: 1, valueBytes: 100, keys: 1 };
    const { memoryMb } = await measure(host, load);
    row(String(count), `${memoryMb.toFixed(0)} MB`);
  }
} finally {
  await host.stop();
}
