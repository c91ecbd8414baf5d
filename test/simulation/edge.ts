import { Deadline } from "../../src/base/deadline.ts";
import { createApp } from "../../src/edge/app.ts";
import type { EdgeBindings } from "../../src/base/bindings.ts";
import { loadAllLazyCode } from "../../src/lazy.ts";
import { Problem } from "../../src/base/problem.ts";
import { runExecution } from "../../src/routing/execute.ts";
import { type Region, regions } from "../../src/base/regions.ts";
import { KnownGroup } from "../../src/routing/known/known-group.ts";
import { ReplicaGroupClient } from "../../src/routing/calls/client.ts";
import type { Completed, FinalResult } from "../../src/base/result.ts";
import { type RequestDraft, isWrite } from "../../src/base/draft.ts";
import { memberRegions } from "../support/raft/members.ts";
import type { ClientBatch, ConsistencyLevel } from "../../src/protocol/client.ts";
import { fromBytes } from "../../src/protocol/codec.ts";
import type { CountsByRegion } from "../../src/protocol/metrics.ts";
import type { Random } from "../../src/raft/random.ts";
import { ClaimChecker, stateOf } from "./claim-checker.ts";
import type { SimulatedIncarnation } from "./incarnation.ts";
import type { Simulation } from "./simulation.ts";
import { replicaPaths } from "../../src/protocol/replica-call.ts";

/** The result of a request, or why it has none. */
export type Outcome = Completed | Problem;

export const resultIn = (outcome: Outcome | null): FinalResult | null =>
  outcome !== null && "result" in outcome ? outcome.result : null;

const app = createApp();
await loadAllLazyCode();

/** The production edge without HTTP: one isolate with its knowledge of the group. */
export class SimulatedEdge {
  readonly name: string;
  readonly #simulation: Simulation;
  /** Decides which follower is asked for the results of writes. */
  readonly #clientRegion: Region;
  readonly #random: Random;
  #known = new KnownGroup();
  #isolate = 0;

  constructor(simulation: Simulation, name: string) {
    this.#simulation = simulation;
    this.name = name;
    this.#random = simulation.random(`statuses of ${name}`);
    this.#clientRegion =
      regions[simulation.setup(`region of ${name}`).between(0, regions.length - 1)]!;
  }

  /**
   * Sends a client's request to the leader or to a given replica; a read with a consistency level
   * may go to any.
   *
   * @returns the result, the request id of a write, the isolate that sent it, and the checker for a
   *   read that the edge confirms.
   */
  send(
    draft: RequestDraft,
    timeoutMs: number,
    replica: string | null,
    level: ConsistencyLevel | null,
  ): {
    answer: Promise<Outcome>;
    requestId: string;
    isolate: number;
    claims: ClaimChecker;
  } {
    const claims = new ClaimChecker();
    const attempts = { isolate: this.#isolate, count: 0, claims };
    const env = this.#env(attempts);
    const group = new ReplicaGroupClient(env, "sim", { clientRegion: this.#clientRegion });
    // Each request has an environment of its own, so the client would know nothing.
    Object.assign(group, { known: this.#known });
    // No variable sets a timeout that is short enough for the simulated timers.
    const { contactTimeoutMs } = this.#simulation.timing.core;
    Object.assign(group, { settings: { ...group.settings, contactTimeoutMs } });
    const routing = { replica, level: level ?? undefined };
    const sending = runExecution(group, draft, new Deadline(timeoutMs), routing);
    const requestId = this.#simulation.virtual.newestId;
    const answer = sending.catch((error: unknown) => {
      if (error instanceof Problem) return error;
      throw error;
    });
    void answer.then((outcome) => {
      const isRetried = "result" in outcome && attempts.count > 1 && isWrite(draft);
      if (isRetried) this.#simulation.coverage.record("write completed by a second attempt");
    });
    return { answer, requestId, isolate: attempts.isolate, claims };
  }

  /**
   * Sends a request for the cluster through the HTTP API, and waits for the work that continues after the response.
   *
   * @param clients those that the replicas seem to have counted.
   */
  async manage(method: string, path: string, clients: CountsByRegion = []): Promise<Response> {
    const env = this.#env({
      isolate: this.#isolate,
      count: 0,
      claims: new ClaimChecker(),
      clients,
    });
    const later: Promise<unknown>[] = [];
    const context = { waitUntil: (work: Promise<unknown>) => void later.push(work) };
    const request = new Request(`http://edge/v1/ns/sim/cluster${path}`, { method });
    const response = await app.fetch(request, env, context as unknown as ExecutionContext);
    await Promise.all(later);
    return response;
  }

  /** True if the isolate has died since it took a request. */
  isGone(isolate: number): boolean {
    return isolate !== this.#isolate;
  }

  /** Makes the isolate forget the leader, as after a failed call, but nothing else. */
  forgetLeader(): void {
    const { leader } = this.#known;
    if (leader.server !== null) leader.forget(leader.server);
  }

  /** Ends the isolate with its pending requests and its memory. The next request starts another. */
  crash(): void {
    this.#isolate++;
    this.#known = new KnownGroup();
  }

  #env(attempts: Attempts): EdgeBindings {
    const { initialMembers: ids, timing } = this.#simulation;
    return {
      REPLICA: {
        idFromName: (name: string) => name,
        get: (name: string) => ({
          fetch: (url: string, init: RequestInit) =>
            this.#fetch(name.split("/")[1]!, new URL(url).pathname, init, attempts),
        }),
      } as unknown as DurableObjectNamespace,
      REPLICAS: String(ids.length % 2 === 0 ? ids.length + 1 : ids.length),
      REGIONS: memberRegions.join(","),
      HEARTBEAT_MS: String(timing.core.heartbeatMs),
      // The simulated hosts run only replicas. The walk of test/world covers batchers.
      BATCHERS: "off",
      ELECTION_MIN_MS: String(timing.core.electionMinMs),
      ELECTION_MAX_MS: String(timing.core.electionMaxMs),
    };
  }

  /** A call as a stub makes it: it fails with the replica, or never ends. */
  #fetch(id: string, path: string, init: RequestInit, attempts: Attempts): Promise<Response> {
    return new Promise((resolve, reject) => {
      const { signal, body } = init;
      const fail = (): void => reject(signal?.reason ?? new Error("the call failed"));
      // Tests in test/service cover relays and the registry.
      const isSimulated = path !== replicaPaths.relay && path !== replicaPaths.fence;
      if (signal?.aborted || !isSimulated) return fail();
      signal?.addEventListener("abort", fail);
      // A dead isolate has no further effects.
      if (attempts.isolate !== this.#isolate) return;
      const batch =
        path === replicaPaths.client ? fromBytes<ClientBatch>(body as Uint8Array) : null;
      const isDescription = batch?.describe === true;
      const isData = batch !== null && !isDescription;
      if (isData && batch.requests[0]?.type !== "outcome") attempts.count++;
      let state: ReturnType<typeof stateOf>;
      this.#simulation.ask(this.name, id, {
        take: (life, back, beganMs) => {
          // The batch is executed on the state after that.
          if (isData && batch.requests.length > 0) life.driver.replay();
          state = stateOf(life.raft);
          if (!isDescription) {
            return handle(life, path, body as Uint8Array | undefined, back, beganMs);
          }
          // The edge then decides by an outdated status.
          const late = (answer: object): void =>
            void this.#simulation.scheduler.after(this.#random.between(0, 500), () => back(answer));
          life.describe(attempts.clients ?? [], late);
        },
        answered: (bytes) => {
          signal?.removeEventListener("abort", fail);
          if (isData) attempts.claims.receive(fromBytes(bytes), state);
          resolve(responseOf(bytes));
        },
        failed: () => fail(),
      });
    });
  }
}

/** The attempts of one forwarded request, and the isolate that makes them. */
interface Attempts {
  readonly isolate: number;
  readonly claims: ClaimChecker;
  readonly clients?: CountsByRegion;
  count: number;
}

/** Handles a call as the routes of src/replica/replica.ts do. */
export function handle(
  life: SimulatedIncarnation,
  path: string,
  body: Uint8Array | undefined,
  back: (answer: unknown) => void,
  beganMs: number,
): void {
  switch (path) {
    case replicaPaths.client:
      return life.answer(fromBytes<ClientBatch>(body!), back, beganMs);
    case replicaPaths.checkLeader:
      return life.checkLeader(back);
    case replicaPaths.status:
      return life.status(back);
    case replicaPaths.transfer:
      return life.transferLeadership(fromBytes(body!), back);
    case replicaPaths.members:
      return life.changeMembers(fromBytes(body!), back);
    default:
      throw new Error(`unknown replica path ${path}`);
  }
}

const headers = new Headers();

/** The parts of a response that the edge reads. */
const responseOf = (bytes: Uint8Array): Response =>
  ({
    ok: true,
    status: 200,
    headers,
    arrayBuffer: () => Promise.resolve(bytes),
  }) as unknown as Response;
