/**
 * Measures what merging saves parallel gets over HTTP on workerd: `npm run bench -- gets [GETS]`. One process has the Worker and
 * three replicas. Clients with and without `mergeGets` alternate, so the ratios come from one run. Each makes GETS (6,400) gets
 * for each row, or a tenth of that for large values.
 */
import { QuorumKV } from "../src/client/index.ts";
import { cpuSeconds } from "../test/support/measuring/cpu-seconds.ts";
import { startQuorumkv } from "./stores.ts";

const gets = Number(process.argv[2] ?? 6400);
const rounds = 4;
const loads = [
  { parallel: 8, bytes: 100, gets },
  { parallel: 64, bytes: 100, gets },
  { parallel: 1000, bytes: 100, gets },
  { parallel: 64, bytes: 10_000, gets },
  { parallel: 64, bytes: 100_000, gets: gets / 10 },
];

const store = await startQuorumkv(3);

/** A client with the sums of its measurements. */
class MeasuredClient {
  gets = 0;
  requests = 0;
  cpuSeconds = 0;
  readonly kv: QuorumKV;

  constructor(mergeGets: boolean) {
    const counted = (url: string, init?: RequestInit): Promise<Response> => {
      this.requests++;
      return fetch(url, init);
    };
    this.kv = new QuorumKV(store.origin, { mergeGets, fetch: counted, timeout: "60s" });
  }

  async read(keys: readonly string[], bytes: number, bursts: number): Promise<void> {
    const before = cpuSeconds(store.pids);
    for (let i = 0; i < bursts; i++) {
      const values = await Promise.all(keys.map((key) => this.kv.get(key)));
      if (values.some((value) => value?.length !== bytes)) throw new Error("a value is wrong");
    }
    this.cpuSeconds += cpuSeconds(store.pids) - before;
    this.gets += bursts * keys.length;
  }
}

async function compare({ parallel, bytes, gets: count }: (typeof loads)[number]): Promise<string> {
  const keys = Array.from({ length: parallel }, (_, i) => `${bytes}/${i}`);
  const { kv } = new MeasuredClient(false);
  for (const key of keys) await kv.put(key, "x".repeat(bytes));
  const bursts = Math.ceil(count / parallel / rounds);
  // The first round only lets the runtime compile the code.
  for (const mergeGets of [false, true])
    await new MeasuredClient(mergeGets).read(keys, bytes, bursts);
  const clients = [new MeasuredClient(false), new MeasuredClient(true)] as const;
  for (let round = 0; round < rounds; round++)
    for (const client of clients) await client.read(keys, bytes, bursts);
  const requests = clients.map((each) => Math.round(each.requests / bursts / rounds));
  const micros = clients.map((each) => Math.round((1e6 * each.cpuSeconds) / each.gets));
  const ratio = (clients[1].cpuSeconds / clients[0].cpuSeconds).toFixed(2);
  return `| ${parallel} | ${bytes} | ${requests.join(" → ")} | ${micros.join(" → ")} | ${ratio} |`;
}

try {
  console.log(
    "| Parallel gets | Bytes | Requests, alone → merged | µs of CPU time a get | Ratio |",
  );
  console.log("|--:|--:|--:|--:|--:|");
  for (const load of loads) console.log(await compare(load));
} finally {
  await store.stop();
}
