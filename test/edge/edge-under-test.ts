import { expect } from "vitest";
import { createApp } from "../../src/edge/app.ts";
import { regionLocations } from "../../src/cluster/worker/local-network.ts";
import type { EdgeBindings } from "../../src/base/bindings.ts";
import { loadAllLazyCode } from "../../src/lazy.ts";
import type { ProblemCode } from "../../src/base/problem.ts";
import type { Region } from "../../src/base/regions.ts";
import type { RequestOutcome } from "../../src/protocol/problem.ts";
import { MemoryBucket } from "../support/edge/memory-bucket.ts";
import { FakeGroup, type FakeTable } from "../support/edge/fake-group.ts";

let count = 0;

/** The app of all stores and edges under test: building its routes takes longer than a request. */
export const app = createApp();
// Many tests run in virtual time.
await loadAllLazyCode();

/** The execution context of a Worker's request. In Node all work continues without it. */
export const lifetime = {
  waitUntil: () => {},
  passThroughOnException: () => {},
} as unknown as ExecutionContext;

/** The body of a problem+json response. */
export interface ProblemBody {
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  readonly instance: string;
  readonly code: ProblemCode;
  readonly outcome: RequestOutcome;
  readonly retryable: boolean;
  /**
   * Only of `precondition_failed`: the revision of the value, or the indices of the failed
   * conditions.
   */
  readonly current_revision?: number | null;
  readonly failed?: readonly number[];
  /** Only of a refused transaction: the index of the refused operation. */
  readonly operation?: number;
}

/** The members of every problem. */
const common = new Set([
  "type",
  "title",
  "status",
  "detail",
  "instance",
  "code",
  "outcome",
  "retryable",
]);

/** The alternatives for the additional members of problems, by code. */
const membersOf: Partial<Record<ProblemCode, readonly (readonly string[])[]>> = {
  key_locked: [[], ["key", "operation"]],
  bad_time_floor: [[], ["time_floor"]],
  precondition_failed: [["current_revision"], ["failed", "revision"]],
  lease_not_found: [[], ["operation"]],
  lock_held: [["current_revision"]],
  compacted: [["compact_revision"]],
  future_revision: [["revision"]],
  not_a_number: [["operation"]],
  out_of_range: [["operation"]],
  out_of_bounds: [["operation", "key", "value"]],
  too_many_keys: [["operation"]],
  bad_body: [[], ["imported"], ["parameters", "columns", "imported"]],
  bad_key: [[], ["imported"]],
  forbidden: [[], ["right"], ["right", "prefixes"]],
  response_discarded: [["succeeded", "revision"]],
  restore_in_progress: [["imported"]],
  restore_lost: [["imported"]],
  revisions_exhausted: [[], ["imported"]],
  backup_damaged: [[], ["imported"]],
  backup_not_found: [[], ["imported"]],
  overwrite_required: [["imported"], ["imported", "earlier", "skip"]],
  history_not_kept: [["imported"]],
  wrong_piece: [["expected_piece", "imported"]],
};

/**
 * The app with fake replicas. Each has its own namespace, since all apps of a process share the
 * leader cache.
 */
export class EdgeUnderTest {
  readonly group: FakeGroup;
  /** The region of the client; null if it is unknown. */
  from: Region | null = null;
  readonly #env: EdgeBindings;

  constructor({ table, replicas, regions, electionMs: [minMs, maxMs] = [150, 300] }: Options = {}) {
    this.group = new FakeGroup(`edge-${count++}`, table);
    this.#env = {
      ...this.group.env(replicas, regions),
      ELECTION_MIN_MS: String(minMs),
      ELECTION_MAX_MS: String(maxMs),
      BACKUPS: new MemoryBucket().binding,
    };
  }

  /** Creates an edge with a group whose leader is replica 1. */
  static withLeader(options?: Options): EdgeUnderTest {
    const edge = new EdgeUnderTest(options);
    edge.group.script("1", "leads").script("2", "follows 1").script("3", "follows 1");
    return edge;
  }

  /** Makes the edge cache `id` as the leader, and the current sequence number, by one request. */
  async cacheLeader(id: string): Promise<void> {
    const { group } = this;
    const { latencyMs } = group;
    group.latencyMs = 0;
    group.choose = (replica) => (replica === id ? "leads" : "is dead");
    await this.get("which-leader");
    group.choose = null;
    group.latencyMs = latencyMs;
    for (const list of [group.calls, group.pokes, group.got]) list.length = 0;
  }

  /** Sends a request to any path. */
  async fetch(path: string, init: RequestInit = {}, vars: Partial<EdgeBindings> = {}) {
    const cf = this.from === null ? undefined : regionLocations[this.from];
    const request = Object.assign(new Request(`http://localhost${path}`, init), { cf });
    return app.fetch(request, { ...this.#env, ...vars }, lifetime);
  }

  /** Sends a request to a path below the namespace. */
  async send(method: string, path: string, init: RequestInit = {}): Promise<Response> {
    return this.fetch(`/v1/ns/${this.group.namespace}${path}`, { method, ...init });
  }

  async put(key: string, body: BodyInit | null = "value", headers: HeadersInit = {}) {
    // A string as the body would set a Content-Type.
    const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
    return this.send("PUT", `/keys/${key}`, { body: bytes, headers });
  }

  async get(key: string, headers: HeadersInit = {}): Promise<Response> {
    return this.send("GET", `/keys/${key}`, { headers });
  }
}

interface Options {
  readonly table?: FakeTable;
  readonly replicas?: number;
  readonly regions?: string;
  readonly electionMs?: readonly [min: number, max: number];
}

/** Reads a response that must be a problem as documented. */
export async function problemIn(response: Response): Promise<ProblemBody> {
  const text = await response.text();
  expect(response.headers.get("Content-Type"), text).toBe("application/problem+json");
  expect(response.headers.get("Cache-Control")).toBe("no-store");
  const problem = JSON.parse(text) as ProblemBody;
  const { code, status, retryable } = problem;
  const more = Object.keys(problem).filter((name) => !common.has(name));
  expect(membersOf[code] ?? [[]]).toContainEqual(more);
  expect(problem).toMatchObject({
    type: `/problems/${problem.code.replaceAll("_", "-")}`,
    title: expect.stringMatching(/^[A-Z]/),
    status: response.status,
    detail: expect.stringMatching(/./),
    instance: expect.stringMatching(/^\//),
    code: expect.stringMatching(/^[a-z_]+$/),
    outcome: expect.stringMatching(/^(?:not_applied|applied|unknown)$/),
    retryable: expect.any(Boolean),
  });
  const hasRetryAfter = status === 503 || (retryable && status < 500);
  // Random, so that requests refused together are not repeated together.
  const special = {
    overloaded: /^[123]$/,
    rate_limited: /^10$/,
    restore_in_progress: /^[1-9]\d?$/,
  };
  const seconds = special[code as keyof typeof special] ?? /^1$/;
  const isShedWrite = code === "outcome_unknown" && problem.detail.includes("is overloaded");
  const expected = isShedWrite ? /^[123]$/ : hasRetryAfter ? seconds : /^$/;
  expect(response.headers.get("Retry-After") ?? "").toMatch(expected);
  return problem;
}

/** Describes a response in one line: its status, and the code and outcome of a problem. */
export async function gist(response: Response): Promise<string> {
  if (response.status < 400) return String(response.status);
  const { status, code, outcome } = await problemIn(response);
  return `${status} ${code} ${outcome}`;
}
