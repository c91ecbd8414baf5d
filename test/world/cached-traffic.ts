/** Cached reads from all over the world: 100 a second, from 24 isolates in six regions. */
import { type CachedOptions, QuorumKV } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { Random } from "../../src/raft/random.ts";
import { World } from "./world.ts";
import { zipfKey } from "./zipf.ts";

export const readerRegions: readonly Region[] = ["enam", "wnam", "weur", "sam", "oc", "apac"];
export const threeVoters: readonly Region[] = ["enam", "wnam", "weur"];
const isolatesPerRegion = 4;
const gapMs = 10;

export interface CachedRead {
  readonly region: Region;
  readonly ms: number;
  /** Null if the read has failed. */
  readonly result: { readonly cacheHit?: boolean } | null;
}

export interface ReadPlan extends CachedOptions {
  readonly seconds: number;
  /** The timeout of the clients. The default is 5 s. */
  readonly timeout?: string;
  /** The interval at which a new isolate replaces a random one. */
  readonly newIsolateMs?: number;
  /** Makes one read. `drawn` is a random number between 0 and 1. */
  readonly read: (kv: QuorumKV, drawn: number) => Promise<CachedRead["result"]>;
}

export const createWorld = (regions: readonly Region[], seed = 1): World =>
  new World({ regions, seed, vars: { SLEEP_AFTER_MS: "1000" }, hasLightBodies: true });

/** Each read has a new client with a bound of 5 s, as a request of an application has. */
export async function sendCachedReads(
  world: World,
  random: Random,
  { seconds, staleIfError, timeout = "5s", newIsolateMs = Infinity, read }: ReadPlan,
): Promise<CachedRead[]> {
  const drawIsolate = (): [Region, number] => [
    readerRegions[random.between(0, readerRegions.length - 1)]!,
    random.between(0, isolatesPerRegion - 1),
  ];
  const options = { namespace: "shop", warn() {}, timeout };
  const send = async ([region, isolate]: [Region, number]): Promise<CachedRead> => {
    const kv = new QuorumKV(world.binding(region, { isolate }), options);
    const startMs = Date.now();
    const drawn = random.between(1, 999_999) / 1e6;
    const result = await read(kv.cached("5s", { staleIfError }), drawn).catch(() => null);
    return { region, ms: Date.now() - startMs, result };
  };
  const reads: Promise<CachedRead>[] = [];
  for (let ms = gapMs; ms <= 1000 * seconds; ms += gapMs) {
    if (ms % newIsolateMs === 0) world.forget(...drawIsolate());
    reads.push(send(drawIsolate()));
    await world.pause(gapMs);
  }
  return Promise.all(reads);
}

/** Reads 1,000 keys with a Zipf distribution. Returns the reads after the two replicas in North America have begun to hang. */
export function readDuringOutage(
  plan: Omit<ReadPlan, "read">,
  warmUpSeconds: number,
  seed = 1,
): Promise<CachedRead[]> {
  const world = createWorld(threeVoters, seed);
  const random = new Random(seed);
  const read: ReadPlan["read"] = (kv, drawn) => kv.getWithMetadata(`k${zipfKey(drawn)}`);
  return world.run(async () => {
    await world.succeed("enam", "PUT", "/keys/k0", { body: "x" });
    await sendCachedReads(world, random, { seconds: warmUpSeconds, read });
    for (const id of ["1", "2"]) world.strike(id, "silent");
    return sendCachedReads(world, random, { ...plan, read });
  });
}
