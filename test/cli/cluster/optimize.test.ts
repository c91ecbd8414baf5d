/** `quorumkv cluster optimize` */
import { expect, test } from "vitest";
import { formatPlacement } from "../../../src/cli/cluster/placement.ts";
import { jsonResult } from "../../client/store-response.ts";
import { CliUnderTest, type Completed } from "../cli-under-test.ts";

const next = {
  type: "replace",
  replica: "2",
  region: "apac",
  leader_region: "wnam",
  ms: { now: 181, then: 135, end: 56 },
};
const step =
  "Replace replica 2 by one in apac, and a request takes 135 ms instead of 181 ms on average, and 56 ms after all steps";

async function optimize(
  result: object,
  ...args: readonly string[]
): Promise<Completed & { readonly requests: readonly string[] }> {
  const requests: string[] = [];
  const completed = await new CliUnderTest().run(["cluster", "optimize", "-n", "shop", ...args], {
    fetch: async (url, init) => {
      requests.push(`${init?.method} ${new URL(url).pathname}${new URL(url).search}`);
      return jsonResult({ namespace: "shop", ...result });
    },
  });
  return { ...completed, requests };
}

test.each<[string, object, string]>([
  ["a completed step", { next, added: "4", done: true }, `done: ${step}`],
  [
    "how to stop a copy",
    { next, added: "4", done: false },
    `${step}\nreplica 4 copies the data now, and then replaces the other one; until then, ` +
      "`quorumkv cluster remove 4 -n shop` stops it",
  ],
  [
    "why a repair makes requests slower",
    {
      next: { ...next, region: "apac-se", repair: true, ms: { now: 56, then: 79, end: 79 } },
      added: "4",
      done: true,
    },
    "done: Replace replica 2, which can share a region with another replica, by one in apac-se, " +
      "and a request takes 79 ms instead of 56 ms on average",
  ],
  [
    "why nothing happens",
    { next: null, reason: "too few requests were counted so far" },
    "nothing was changed: too few requests were counted so far",
  ],
])("tells %s", async (_, result, expected) => {
  const { code, stderr, requests } = await optimize(result);
  expect(stderr).toBe(`${expected}\n`.replaceAll(/^(?=.)/gm, "quorumkv: "));
  expect([code, requests]).toEqual([0, ["POST /v1/ns/shop/cluster/optimize"]]);
});

test("--dry-run only says what would happen", async () => {
  const { stderr, requests } = await optimize({ next, dry_run: true }, "--dry-run");
  expect(stderr).toBe(`quorumkv: ${step}. Nothing was changed, since this is a dry run\n`);
  expect(requests).toEqual(["POST /v1/ns/shop/cluster/optimize?dry_run=true"]);
});

test("--json prints the response", async () => {
  const result = { next, added: "4", done: false };
  expect(JSON.parse((await optimize(result, "--json")).stdout)).toMatchObject(result);
});

test("ns show recommends a repair before any request is counted", () => {
  const repair = { ...next, type: "replace", repair: true } as const;
  const lines = formatPlacement("shop", { placement: "advise", clients: {}, next: repair });
  expect(lines.at(-1)).toMatch(/^Replace replica 2, .*: quorumkv cluster optimize -n shop$/);
});
