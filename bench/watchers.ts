/**
 * Measures the CPU time that watchers add to a put on workerd: `npm run bench -- watchers`. Each replica has its own
 * process. The puts alternate between namespaces with and without watchers, so the ratios come from one run.
 */
import { get } from "node:http";
import { startSeparately } from "./deployed/start.ts";
import { cpuSeconds } from "../test/support/measuring/cpu-seconds.ts";

const rounds = 4;
const store = await startSeparately("quorumkv");
const urlOf = (namespace: string, path: string): string =>
  `${store.origin}/v1/ns/${namespace}${path}`;

/** Opens streams, and returns their number at each replica. They end with the store. */
async function watch(
  namespace: string,
  count: number,
  keyOf: (i: number) => string,
): Promise<string> {
  const servers: string[] = [];
  const open = (i: number): Promise<string> =>
    new Promise((resolve, reject) => {
      get(urlOf(namespace, `/watch?key=${keyOf(i)}`), { agent: false }, (response) => {
        response.on("error", () => {}).resume();
        if (response.statusCode === 200) resolve(String(response.headers["kv-served-by"]));
        else reject(new Error(`watch ${i} was refused with ${response.statusCode}`));
      }).on("error", reject);
    });
  for (let i = 0; i < count; i += 10)
    servers.push(...(await Promise.all(Array.from({ length: 10 }, (_, j) => open(i + j)))));
  return [...Map.groupBy(servers, String)]
    .map(([name, all]) => `${all.length} at ${name}`)
    .join(", ");
}

/** Returns the CPU time of each replica for one put, in ms. */
async function put(namespace: string, count: number): Promise<number[]> {
  const before = store.objectPids.map((pid) => cpuSeconds([pid]));
  for (let i = 0; i < count; i++) {
    const response = await fetch(urlOf(namespace, "/keys/k"), {
      method: "PUT",
      body: "x".repeat(100),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    if (!response.headers.get("KV-Served-By")!.endsWith("/1"))
      throw new Error("the leader has changed");
  }
  // A follower may still be sending events.
  for (let last = 0; cpuSeconds(store.objectPids) - last > 0.02;) {
    last = cpuSeconds(store.objectPids);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  return store.objectPids.map((pid, i) => (1000 * (cpuSeconds([pid]) - before[i]!)) / count);
}

async function compare(namespace: string, puts: number): Promise<void> {
  const [plain, watched] = [
    [0, 0, 0],
    [0, 0, 0],
  ];
  for (let round = 0; round < rounds; round++) {
    for (const [i, ms] of (await put("plain", puts)).entries()) plain[i]! += ms / rounds;
    for (const [i, ms] of (await put(namespace, puts)).entries()) watched[i]! += ms / rounds;
  }
  for (const [i, ms] of watched.entries())
    console.log(
      `  ${i === 0 ? "leader" : "follower"}: ${ms.toFixed(1)} ms, ${(ms / plain[i]!).toFixed(2)} times as much as without watchers`,
    );
}

try {
  for (const namespace of ["plain", "others", "same"]) await put(namespace, 100);
  console.log(`3,000 watchers of other keys: ${await watch("others", 3000, (i) => `other${i}`)}`);
  // 1,000 puts in total include one report of the revision to all watchers.
  await compare("others", 250);
  await put("same", 1);
  console.log(`1,000 watchers of the key: ${await watch("same", 1000, () => "k")}`);
  await compare("same", 25);
} finally {
  await store.stop();
}
