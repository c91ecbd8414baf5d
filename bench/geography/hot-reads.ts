import { regions } from "../../src/base/regions.ts";
import { type HotReads, measureHotReads } from "../../test/world/hot-reads.ts";
import { table } from "../markdown.ts";

const hot = { perSecond: 100, bound: "1s", warmUpSeconds: 300, seconds: 100 } as const;

/** Traffic for which the cache helps less, beside a follower. */
const others: readonly (readonly [string, Omit<HotReads, "from" | "bound">])[] = [
  ["100 a second, in the first 10 s of an isolate", { ...hot, warmUpSeconds: 0, seconds: 10 }],
  ["10 a second", { perSecond: 10, warmUpSeconds: 300, seconds: 200 }],
  ["10 a second, in 50 isolates", { perSecond: 10, isolates: 50, warmUpSeconds: 30, seconds: 200 }],
  ["1 a second, in 50 isolates", { perSecond: 1, isolates: 50, warmUpSeconds: 100, seconds: 600 }],
  [
    "one in 50 s, without writes",
    { perSecond: 0.02, writesPerSecond: 0, warmUpSeconds: 0, seconds: 10_000 },
  ],
];

async function cellsOf(load: HotReads): Promise<string[]> {
  const { p50Ms, p99Ms, hits, calls, dollars } = await measureHotReads(load);
  return [
    `${p50Ms}/${p99Ms}`,
    `${(100 * hits).toFixed(1)} %`,
    calls.toFixed(3),
    dollars.toFixed(2),
  ];
}

/** Measures bounded reads from each region, and for traffic that suits the cache less. */
export async function measureCachedReads(): Promise<string> {
  const head = ["p50/p99", "from memory", "calls to objects", "$ a million"];
  const byRegion: string[][] = [];
  for (const from of regions) byRegion.push([from, ...(await cellsOf({ ...hot, from }))]);
  const byTraffic: string[][] = [];
  for (const [title, traffic] of others) {
    const load = { ...traffic, from: "weur" } as const;
    const [times, , , dollars] = await cellsOf({ ...load, bound: null, warmUpSeconds: 10 });
    byTraffic.push([title, ...(await cellsOf({ ...load, bound: "1s" })), `${times}, ${dollars}`]);
  }
  return [
    "**Reads at level `bounded`**, with a bound of 1 s and replicas in enam, wnam, weur. One isolate reads 1,000 keys (Zipf) 100\n" +
      "times a second, after 5 minutes in which its cache has filled. A client in wnam writes one of them each second. Calls are\n" +
      "for each read; calls and prices leave out those of the writes.\n",
    table(["clients in", ...head], byRegion),
    table(["reads in weur", ...head, "`linearizable`: p50/p99, $"], byTraffic),
  ].join("\n");
}
