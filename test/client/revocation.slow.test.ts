/** Runs the recipe for API keys in docs/guides/read-on-every-request.md on several edges, in virtual time. */
import { createHash } from "node:crypto";
import { transformSync } from "esbuild";
import { describe, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { World } from "../world/world.ts";
import { apiKeysExample } from "./guide-programs.ts";

type Verdict = { readonly user: string } | { readonly status: number };

interface Recipe {
  issueKey(user: string): Promise<string>;
  revokeKey(apiKey: string): Promise<void>;
  authenticate(apiKey: string): Promise<Verdict>;
}

/** The functions of the recipe, without the lines that use them. */
const [, functions] = /^```ts\n(.*?)^const apiKey/ms.exec(apiKeysExample)!;
const { code } = transformSync(functions!, { loader: "ts" });
// oxlint-disable-next-line no-implied-eval -- The code has the form of an example of the manual.
const loadRecipe = new Function(
  "kv",
  "crypto",
  `${code}; return { issueKey, revokeKey, authenticate };`,
) as (kv: QuorumKV, crypto: object) => Recipe;

/** The bound that the text of the recipe promises. */
const boundMs = 5000;

/** Node's `digest` runs in another thread, during which virtual time would pass. */
const cryptoWithoutThreads = {
  randomUUID: () => "an-api-key",
  subtle: {
    digest: async (_: string, bytes: Uint8Array) => createHash("sha256").update(bytes).digest(),
  },
};

const regions: readonly Region[] = ["enam", "wnam", "weur"];
const edges: readonly Region[] = [...regions, "sam", "oc"];

/** A call of `authenticate`. */
interface Check {
  readonly edge: Region;
  /** The time of the call. */
  readonly atMs: number;
  readonly verdict: Verdict;
  readonly isHit: boolean;
}

/**
 * Lets all edges check a key four times a second, from at least 8 s before its revocation to 3 s after the bound.
 *
 * @param fail causes faults just before the revocation.
 */
function revoke(
  seed: number,
  fail: (world: World) => void,
): Promise<{ readonly checks: readonly Check[]; readonly revokedMs: number }> {
  // An edge that is cut off from the replicas would reach them through a batcher.
  const world = new World({ regions, seed, vars: { BATCHERS: "off" } });
  const recipeAt = (edge: Region, onResponse?: (response: Response) => void): Recipe => {
    const fetch = async (url: string, init: RequestInit = {}): Promise<Response> => {
      const { pathname, search } = new URL(url);
      const response = await world.fetch(edge, init.method!, pathname + search, init);
      onResponse?.(response);
      return response;
    };
    const kv = new QuorumKV("https://kv.example", { namespace: "shop", fetch, warn: () => {} });
    return loadRecipe(kv, cryptoWithoutThreads);
  };
  return world.run(async () => {
    const admin = recipeAt("enam");
    const apiKey = await admin.issueKey("ann");
    const check = async (edge: Region): Promise<Check> => {
      const atMs = world.agenda.nowMs;
      let isHit = false;
      const recipe = recipeAt(edge, ({ headers }) => (isHit = headers.get("KV-Cache") === "hit"));
      const verdict = await recipe.authenticate(apiKey);
      return { edge, atMs, verdict, isHit };
    };
    const checks: Promise<Check>[] = [];
    const checkFor = async (ms: number): Promise<void> => {
      for (let passedMs = 0; passedMs < ms; passedMs += 250) {
        checks.push(...edges.map(check));
        await world.pause(250);
      }
    };
    // The seed also shifts the revocation against the renewals of the caches.
    await checkFor(8000 + 1250 * (seed - 1));
    fail(world);
    await admin.revokeKey(apiKey);
    const revokedMs = world.agenda.nowMs;
    await checkFor(boundMs + 3000);
    return { checks: await Promise.all(checks), revokedMs };
  });
}

/** The distinct verdicts of each edge. */
function verdictsOf(checks: readonly Check[]): Record<string, unknown[]> {
  const verdictsAt = (edge: Region): unknown[] =>
    checks
      .filter((each) => each.edge === edge)
      .map(({ verdict }) => ("user" in verdict ? verdict.user : verdict.status));
  return Object.fromEntries(edges.map((edge) => [edge, [...new Set(verdictsAt(edge))]]));
}

const everywhere = (verdict: unknown): Record<string, unknown[]> =>
  Object.fromEntries(edges.map((edge) => [edge, [verdict]]));

const cutOff = (world: World, end: string, from: readonly string[]): void => {
  for (const id of from) world.cut(end, id);
};

const faults: [string, (world: World) => void, Record<string, unknown[]>][] = [
  ["nothing fails", () => {}, {}],
  [
    "an edge is cut off from all replicas",
    (world) => cutOff(world, "sam", ["1", "2", "3"]),
    { sam: [503] },
  ],
  [
    "an edge reaches only a replica that misses the revocation",
    (world) => {
      cutOff(world, "weur", ["1", "2"]);
      cutOff(world, "3", ["1", "2"]);
    },
    { weur: [503] },
  ],
  ["the leader has crashed", (world) => world.strike("1", "dead"), {}],
];

describe.each([1, 2, 3, 4])(
  "With seed %i, no edge accepts a revoked key after the bound",
  (seed) => {
    test.each(faults)("if %s", async (_, fail, exceptions) => {
      const { checks, revokedMs } = await revoke(seed, fail);
      // From second 3, when the caches are filled, to second 8.
      const before = checks.slice(edges.length * 12, edges.length * 32);
      expect(verdictsOf(before)).toEqual(everywhere("ann"));
      expect(before.filter(({ isHit }) => !isHit)).toEqual([]);
      const after = checks.filter(({ atMs }) => atMs >= revokedMs + boundMs);
      expect(verdictsOf(after)).toEqual({ ...everywhere(401), ...exceptions });
    });
  },
);
