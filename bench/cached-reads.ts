/** The part of `npm run bench` that compares gets from the edge cache with other Workers. */
import { type Figures, type Load, measure } from "./load/measure.ts";
import { table } from "./markdown.ts";
import { median } from "./median.ts";
import { startMiniflareKv } from "./peers/miniflare-kv.ts";
import { type Conditions, describeConditions } from "./report.ts";
import { startConstant, startQuorumkv } from "./stores.ts";
import type { Subject } from "./subject.ts";

const query = "?consistency=bounded&max_staleness=1s";
const rootToken = "benchmark-".repeat(4);

/** A Worker with what its gets send besides the key. */
interface Reader extends Pick<Load, "headers"> {
  readonly name: string;
  readonly subject: Subject;
}

/** Returns the conditions and the table. */
export async function measureCachedReads(conditions: Conditions): Promise<string> {
  const { rounds, seconds } = conditions;
  const load: Load = { connections: 32, seconds, gets: 1, valueBytes: 100, keys: 1000 };
  const started: Subject[] = [];
  try {
    const readers = await startReaders(load, started);
    const measured = readers.map((): Figures[] => []);
    // In the first round the runtime compiles the code and the cache fills, so it does not count.
    for (let round = 0; round <= rounds; round++) {
      for (const [i, { name, subject, headers = {} }] of readers.entries()) {
        const figures = await measure(subject, { ...load, query, headers });
        if (figures.failures > 0) throw new Error(`${name}: ${figures.failures} gets have failed`);
        console.log(`${name.padEnd(50)}${figures.perSecond.toFixed(0)}/s`);
        if (round > 0) measured[i]!.push(figures);
      }
    }
    const rows = readers.map(({ name }, i) => [name].concat(cellsOf(measured[i]!, measured[0]!)));
    const head = ["Worker", "gets a second", "÷ constant", "CPU time in µs", "`KV-Cache: hit`"];
    return `${describeConditions(conditions)}\n\n${table(head, rows)}`;
  } finally {
    for (const subject of started) await subject.stop();
  }
}

/**
 * Starts and fills the Workers. The first is the reference for the others.
 *
 * @param started gets each Worker that has to be stopped, also if another fails to start.
 */
async function startReaders(load: Load, started: Subject[]): Promise<readonly Reader[]> {
  async function start(starting: Promise<Subject>, headers = {}): Promise<Subject> {
    const subject = await starting;
    started.push(subject);
    await measure(subject, { ...load, seconds: null, headers });
    return subject;
  }
  const open = await start(startQuorumkv(3));
  const guarded = await start(startQuorumkv(3, { KV_ROOT_TOKEN: rootToken }), bearer(rootToken));
  return [
    { name: "constant body", subject: await start(startConstant({})) },
    {
      name: "constant body with the headers of a hit",
      subject: await start(startConstant(await fetchHeadersOfHit(open))),
    },
    { name: "quorumkv, from memory", subject: open },
    {
      name: "quorumkv, from memory, with a scoped token",
      subject: guarded,
      headers: bearer(await createScopedToken(guarded)),
    },
    { name: "Miniflare's KV", subject: await start(startMiniflareKv()) },
  ];
}

const bearer = (token: string) => ({ Authorization: `Bearer ${token}` });

async function createScopedToken({ origin }: Subject): Promise<string> {
  const scope = { namespaces: ["bench"], prefixes: ["k"], can: ["read"], ttl: "1d" };
  const init = { method: "POST", headers: bearer(rootToken), body: JSON.stringify(scope) };
  const response = await fetch(`${origin}/v1/tokens`, init);
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return (JSON.parse(text) as { token: string }).token;
}

async function fetchHeadersOfHit({ origin, prefix }: Subject): Promise<Record<string, string>> {
  for (let attempt = 0; attempt < 10; attempt++) {
    const response = await fetch(`${origin}${prefix}k0${query}`);
    await response.arrayBuffer();
    if (response.headers.get("KV-Cache") === "hit") return Object.fromEntries(response.headers);
  }
  throw new Error("ten gets of one key were not served from memory");
}

/** Each ratio is of one round, because the speed of a shared machine changes. */
function cellsOf(rounds: readonly Figures[], constant: readonly Figures[]): readonly string[] {
  const middle = (of: (figures: Figures, round: number) => number) => median(rounds.map(of));
  return [
    middle(({ perSecond }) => perSecond).toFixed(0),
    `**${middle(({ perSecond }, round) => perSecond / constant[round]!.perSecond).toFixed(2)}**`,
    middle(({ cpuUs }) => cpuUs).toFixed(0),
    `${middle(({ cacheHits, requests }) => (100 * cacheHits) / requests).toFixed(1)} %`,
  ];
}
