/** `quorumkv verify` in virtual time, with simulated replicas behind a proxy that imitates the faults of a deployment. */
import { readFileSync } from "node:fs";
import { afterEach, expect, test, vi } from "vitest";
import { pause } from "../../../src/client/time.ts";
import { storeHeaders } from "../../client/store-response.ts";
import { errorPage } from "../../support/clients/error-page.ts";
import { inWorld } from "../../world/in-world.ts";
import type { WorldOptions } from "../../world/world.ts";
import { fetchInWorld, runInWorld } from "../cli-in-world.ts";

afterEach(() => void vi.restoreAllMocks());

interface Sent {
  /** Like "PUT /keys/a", without the namespace and the query. */
  readonly request: string;
  /** The time since the start of the command. */
  readonly ms: number;
  readonly forward: () => Promise<Response>;
}

/** Returns false for a request that the store gets. */
type Fault = (sent: Sent) => Response | Promise<Response> | false;

/** Runs the command, and checks that it leaves no namespace. */
function verify(fault: Fault, args = "", options: Partial<WorldOptions> = {}) {
  // The simulation has its own clock.
  vi.spyOn(performance, "now").mockImplementation(() => Date.now());
  return inWorld(options, async (world) => {
    const startMs = Date.now();
    const fetch = async (url: string, init: RequestInit = {}): Promise<Response> => {
      const path = new URL(url).pathname.replace(/^\/v1\/ns\/[^/]+/, "");
      const forward = () => fetchInWorld(world)(url, init);
      const request = `${init.method} ${path}`.trim();
      return fault({ request, ms: Date.now() - startMs, forward }) || forward();
    };
    const completed = await runInWorld(world, `verify --requests 40 ${args}`.trim(), { fetch });
    const seconds = (Date.now() - startMs) / 1000;
    expect((await runInWorld(world, "ns list")).stdout).toBe("shop\n");
    return { ...completed, seconds };
  });
}

const problem = (code: string, status: number, detail = code): Response =>
  Response.json({ code, outcome: "not_applied", retryable: status > 500, detail }, { status });

const unavailable = (): Response => problem("unavailable", 503);
const page = (status: number, text: string) => (): Response => new Response(text, { status });
const unsent = (code: string) => (): Promise<Response> =>
  Promise.reject(
    new TypeError("fetch failed", { cause: Object.assign(new Error(code), { code }) }),
  );

test.each([
  ["error 1042", 2, page(404, "error code: 1042")],
  ["error 1104", 2, page(500, "error code: 1104")],
  ["an unrouted host", 2, () => errorPage(404, "Page not found", "There is nothing here yet")],
  ["no script", 2, () => errorPage(404, "Script not found | kv.test | Cloudflare")],
  ["no certificate", 2, unsent("ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE")],
  ["failing objects", 85, unavailable],
])("It waits for a new deployment with %s for %i s, and says so", async (_, seconds, respond) => {
  const { code, stdout, stderr } = await verify(
    ({ ms }) => ms < seconds * 1000 && respond(),
    "--json",
  );
  expect(stderr).toMatch(/^quorumkv: waiting for the store, 0 of 90 s: /);
  expect(stderr.match(/waiting for the store/g)).toHaveLength(Math.ceil(seconds / 10));
  const report = JSON.parse(stdout);
  expect(report.waited_seconds).toBeGreaterThanOrEqual(seconds);
  expect(report.creation_ms).toBeLessThan(5000);
  expect(code).toBe(0);
});

test("It waits while only the creation fails", async () => {
  const { code } = await verify(
    ({ request, ms }) => request === "PUT" && ms < 24_000 && unavailable(),
  );
  expect(code).toBe(0);
});

test("It gives up after 90 s", async () => {
  const { code, stdout, stderr, seconds } = await verify(page(404, "error code: 1042"));
  expect(stderr).toMatch(/the store is not ready after 90 s: .*error code: 1042.*\n$/);
  expect(stderr).not.toContain("base path");
  expect([code, stdout, Math.round(seconds)]).toEqual([1, "", 90]);
});

test.each([
  ["a wrong token", () => problem("unauthorized", 401)],
  ["a missing secret", () => problem("misconfigured", 500)],
  ["another site", page(404, "Not found")],
  ["the page of another site", () => errorPage(404, "Page not found")],
  ["a firewall", () => errorPage(403, "Attention Required! | Cloudflare")],
  ["an unknown host", unsent("ENOTFOUND")],
  ["a closed port", unsent("ECONNREFUSED")],
  ["a port without TLS", unsent("ERR_SSL_WRONG_VERSION_NUMBER")],
])("It fails at once with %s", async (_, respond) => {
  const { code, stderr, seconds } = await verify(respond);
  expect(stderr).not.toContain("waiting");
  expect([code, seconds]).toEqual([1, 0]);
});

test.each([
  [4, 0, "4 unavailable (10 %, at most 10 % may fail): no violation"],
  [5, 1, "5 unavailable (12.5 %, at most 10 % may fail): TOO MANY"],
])("With %i failures in 40 requests, the exit code is %i", async (failures, exitCode, text) => {
  let count = 0;
  const { code, stdout } = await verify(
    ({ request }) => request.includes("/keys/") && count++ < failures && unavailable(),
  );
  expect(stdout).toContain(`\nfailed    ${text}\n`);
  expect(code).toBe(exitCode);
});

test.each<[string, Partial<WorldOptions>, string]>([
  ["three replicas", {}, "passed"],
  ["a preferred leader", { vars: { LEADER_REGIONS: "enam" } }, "passed"],
  ["one replica", { regions: ["enam"] }, "skipped"],
])("A store with %s passes", async (_, options, transfer) => {
  const { code, stdout } = await verify(() => false, "--json", options);
  expect(JSON.parse(stdout)).toMatchObject({
    error_share: { result: "passed", percent: 0, max_percent: 10 },
    watch: { result: "passed" },
    lock: { result: "passed" },
    transfer: { result: transfer },
  });
  expect(code).toBe(0);
});

/** Replaces the responses to one kind of request. */
const on =
  (start: string, respond: (sent: Sent) => Response | Promise<Response>): Fault =>
  (sent) =>
    sent.request.startsWith(start) && respond(sent);

const streamOf = (text: string) => (): Response => {
  const body = new ReadableStream({ start: (stream) => stream.enqueue(Buffer.from(text)) });
  return new Response(body, { headers: storeHeaders });
};

const grant = (): Response => Response.json({ token: 1, ttl: 30 }, { headers: storeHeaders });

/** Refuses the second of three requests for a lock, and gives the others the same token. */
function withOneToken(): Fault {
  let count = 0;
  return ({ request }) =>
    request.includes("/locks/") &&
    (request.startsWith("POST") && ++count === 2 ? problem("lock_held", 409) : grant());
}

test.each<[string, number, Fault]>([
  ["watch     FAILED: no event within 30 s", 1, on("GET /watch", streamOf(""))],
  [
    "watch     FAILED: an event does not match its write",
    1,
    on("GET /watch", streamOf('id: 1\ndata: {"type":"delete","key":"watch","revision":1}\n\n')),
  ],
  [
    "lock      FAILED: two clients held the lock at once",
    1,
    (sent) => sent.request.includes("/locks/") && grant(),
  ],
  ["lock      FAILED: the fencing token did not rise", 1, withOneToken()],
  ["lock      not decided: unavailable", 5, on("POST /locks/", unavailable)],
  ["transfer  not decided: the transfer was not confirmed", 5, on("POST /cluster/", unavailable)],
  [
    "transfer  FAILED: the new leader lacks an acknowledged write",
    1,
    on("GET /keys/transfer", () => new Response("other", { headers: storeHeaders })),
  ],
])("%s", async (line, exitCode, fault) => {
  const { code, stdout } = await verify(fault);
  expect([code, stdout]).toEqual([exitCode, expect.stringContaining(`\n${line}`)]);
});

test("It prints the assumptions of the simulation beside its measurements", async () => {
  const { stdout } = await verify(on("PUT", ({ forward }) => pause(700).then(forward)));
  const results = readFileSync("docs/reference/performance.md", "utf8");
  const cells = [...results.matchAll(/^\| `[\w-]+` \| (\d+) \| (\d+) \| \d+ \|/gm)];
  const rangeOf = (column: number): string => {
    const times = cells.map((cell) => Number(cell[column]));
    return `${Math.min(...times)} to ${Math.max(...times)} ms`;
  };
  for (const row of [
    "creation +\\d{4} ms +up to 1500 ms",
    "cold start +see --cold +200 ms",
    `put, median +\\d+ ms +${rangeOf(1)}`,
    `linearizable, median +\\d+ ms +${rangeOf(2)}`,
    "put, 99 % above median +\\d+ ms +round trips vary by 10 %",
  ]) {
    expect(stdout).toMatch(new RegExp(`^${row}`, "m"));
  }
});

test.each<[string, Fault]>([
  ["the status", on("GET /cluster", page(403, "private"))],
  ["a transfer", on("POST /cluster/", page(403, "private"))],
  ["a lock", on("POST /locks/", () => problem("misconfigured", 500, "at https://a:private@b/"))],
  ["a read", on("GET /keys/", () => new Response("private", { headers: storeHeaders }))],
])("The JSON report quotes no address and no foreign text from %s", async (_, fault) => {
  const { code, stdout } = await verify(fault, "--json --token private");
  expect(JSON.parse(stdout)).toMatchObject({ assumed: { cold_start_ms: 200 } });
  expect(stdout).not.toMatch(/private|store\.test/);
  expect(code).not.toBe(0);
});
