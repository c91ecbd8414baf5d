import { expect, test } from "vitest";
import { Random } from "../../../src/raft/random.ts";
import { type FakeBehavior, FakeTable } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest, problemIn } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

/** .ci/soak runs SEARCHES=300. */
const seeds = Number(process.env["SEARCHES"] ?? 60);
const clients = 3;
const writesPerClient = 4;
/** Small, so that results leave the deduplication window while requests are still pending. */
const windowSize = 8;

const behaviors: readonly FakeBehavior[] = [
  "leads",
  "leads",
  "leads",
  "follows",
  "follows 1",
  "follows 2",
  "follows 3",
  "follows 4",
  "is dead",
  "hangs",
  "drops",
  "is unsure",
  "applies, then breaks",
  "applies, then hangs",
  "applies, then is unsure",
  "hangs, and applies after 40 ms",
  "hangs, and applies after 400 ms",
  "hangs, and applies after 4000 ms",
  "refuses",
];

/** Runs clients against replicas with random behaviour. Throws if a response is wrong. */
async function run(seed: number): Promise<string[]> {
  const random = new Random(seed);
  const pick = <T>(choices: readonly T[]): T => choices[random.between(0, choices.length - 1)]!;
  const table = new FakeTable(windowSize);
  const edge = new EdgeUnderTest({ table });
  const outcomes: string[] = [];
  const checks: (() => void)[] = [];
  edge.group.choose = () => {
    // Other edges write too.
    table.pass(pick([0, 0, 1, 3, 20]));
    return pick(behaviors);
  };

  const write = async (value: string): Promise<void> => {
    const isPut = random.between(1, 4) > 1;
    const query = `?timeout=${pick([50, 100, 333, 1000])}`;
    const path = `${pick(["", "/replicas/2"])}/keys/${value}${query}`;
    const body = isPut ? new TextEncoder().encode(value) : null;
    const response = await edge.send(isPut ? "PUT" : "DELETE", path, { body });
    const revision = Number(response.headers.get("KV-Revision"));
    const problem = response.status < 400 ? null : await problemIn(response);
    outcomes.push(problem === null ? String(response.status) : problem.outcome);
    // Checked at the end, since pending requests may take effect until then.
    checks.push(() => {
      const ids = edge.group.calls.flatMap(({ request }) =>
        "requestId" in request && "key" in request && request.key === value
          ? [request.requestId]
          : [],
      );
      expect(new Set(ids).size, "request ids of one request").toBeLessThanOrEqual(1);
      const effects = table.effects.get(ids[0] ?? "") ?? 0;
      expect(effects, "effects of one request").toBeLessThanOrEqual(1);
      if (response.status < 300) expect(effects, "effects of an acknowledged write").toBe(1);
      if (response.status < 300 && isPut) {
        expect(table.rows.get(value)?.modRevision, "revision of an acknowledged put").toBe(
          revision,
        );
      }
      const isNotApplied = response.status === 307 || problem?.outcome === "not_applied";
      if (isNotApplied) expect(effects, "effects of a write that was not applied").toBe(0);
    });
  };
  const client = async (name: number): Promise<void> => {
    for (let i = 0; i < writesPerClient; i++) await write(`${name}-${i}`);
  };
  await inVirtualTime(() => Promise.all(Array.from({ length: clients }, (_, i) => client(i))));
  for (const check of checks) check();
  return outcomes;
}

test("With any behaviour of the replicas, a write takes effect at most once, and its response is correct", async () => {
  const seen = new Map<string, number>();
  for (let seed = 1; seed <= seeds; seed++) {
    const outcomes = await run(seed).catch((error: unknown) => {
      throw new Error(`seed ${seed}`, { cause: error });
    });
    for (const outcome of outcomes) seen.set(outcome, (seen.get(outcome) ?? 0) + 1);
  }
  // Runs without any success, or any failure, would prove nothing.
  const kinds = ["201", "204", "307", "not_applied", "unknown"];
  for (const kind of kinds) expect(seen.get(kind), kind).toBeGreaterThan(seeds / 20);
});
