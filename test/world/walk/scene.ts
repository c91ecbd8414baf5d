import type { BatcherRequest } from "../../../src/routing/calls/batcher-messages.ts";
import { batcherPath } from "../../../src/protocol/replica-call.ts";
import type { Region } from "../../../src/base/regions.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { rootToken } from "../access-control.ts";
import type { Connections } from "../connections.ts";
import type { ObservedCall } from "../network.ts";
import { World } from "../world.ts";
import { Dice } from "./dice.ts";
import { GroupView } from "./group-view.ts";
import { History, type Token } from "./history.ts";
import { markersIn } from "./markers.ts";
import { type BatcherMode, drawPlan, edges, farEdges, type Plan } from "./plan.ts";
import { show } from "./shown.ts";
import { clock } from "./time.ts";

/** The isolate that gets a request, and the access token that the request has if it is one for keys. */
export interface Place {
  readonly region: Region;
  readonly isolate: number;
  readonly token: Token | null;
  /** The `timeout` of requests from here. */
  readonly timeoutMs?: number;
  /** False if the requests have no `cf`, as through a service binding. */
  readonly hasLocation?: boolean;
  /** True if neither the isolate nor its client has sent a request before this action. */
  readonly isNew?: boolean;
  /** Set if the requests are calls through the binding of one application request. */
  readonly connections?: Connections | undefined;
}

/** Prints the steps of a walk. */
export interface Tracer {
  readonly write: (line: string) => void;
  /** Also prints the calls to replicas. */
  readonly hasCalls: boolean;
}

/** The shared state of one walk: its world, its random choices and its history. */
export class Scene {
  readonly dice: Dice;
  readonly plan: Plan;
  readonly world: World;
  readonly group: GroupView;
  readonly bucket = new MemoryBucket(1000);
  readonly history = new History();
  /** The requests of clients and operators that run in the background. */
  readonly traffic = new Set<Promise<unknown>>();
  readonly #tracer: Tracer | null;
  /** Rises for a region when its isolates end. */
  readonly #generations = new Map<Region, number>();
  #ids = 0;
  #moments = 0;

  constructor(seed: number, tracer: Tracer | null, batchers: BatcherMode, fixed: Partial<Plan>) {
    this.dice = new Dice(seed);
    this.plan = { ...drawPlan(this.dice, seed, batchers), ...fixed };
    this.#tracer = tracer;
    const { regions, coldStartMs, hasVaryingColdStarts, vars, lost, hasTokens } = this.plan;
    this.world = new World({
      regions,
      seed,
      coldStartMs: hasVaryingColdStarts ? [200, coldStartMs] : coldStartMs,
      vars: { ...vars, ...(hasTokens ? { KV_ROOT_TOKEN: rootToken } : { OPEN_STORE: "on" }) },
      weather: { lost, bytesPerSecond: this.plan.bytesPerSecond },
      backups: this.bucket.binding,
      worker: this.plan.worker,
      orphansSockets: this.plan.orphansSockets,
    });
    this.group = new GroupView(this.world);
    tracer?.write(show(this.plan));
    this.observeCalls(null);
  }

  /** Sets the function that sees the calls to objects, besides the trace and the counts. */
  observeCalls(observer: ((call: ObservedCall) => void) | null): void {
    const hasCalls = this.#tracer?.hasCalls === true;
    // Decoding each call costs CPU time.
    if (observer === null && !hasCalls && this.plan.vars.BATCHERS !== "on")
      return this.world.observeCalls(null);
    this.world.observeCalls((call) => {
      const { from, to, path, request, response } = call;
      const type = path === batcherPath ? (request as BatcherRequest).request?.type : undefined;
      if (type === "list" || type === "acquireLock")
        this.history.count(`${type} through a batcher`);
      if (hasCalls)
        this.trace(() => `    ${from} > ${to}${path} ${gistOf(request)} => ${gistOf(response)}`);
      observer?.(call);
    });
  }

  get nowMs(): number {
    return this.world.agenda.nowMs;
  }

  nextId(): number {
    return ++this.#ids;
  }

  /** Numbers the moments of the history, which orders those of the same ms. */
  nextMoment(): number {
    return ++this.#moments;
  }

  trace(line: () => string): void {
    this.#tracer?.write(`${clock(this.nowMs)} ${line()}`);
  }

  /** Draws the place of a request. Some have one of the newest tokens, which may have ended. */
  place(): Place {
    const { dice, history } = this;
    const token = dice.chance(30) ? (dice.pick(history.tokens.slice(-2)) ?? null) : null;
    return { region: dice.pick(edges), isolate: dice.between(0, this.plan.isolates - 1), token };
  }

  /** Draws the place of an action or a retry. Some are new isolates that would guess the leader. */
  clientPlace(): Place {
    const { dice, plan } = this;
    const place = this.place();
    if (plan.newcomerPercent === 0 || !dice.chance(plan.newcomerPercent)) return place;
    const where = dice.chance(70) ? { region: dice.pick(farEdges) } : { hasLocation: false };
    return { ...place, ...where, isolate: plan.isolates + this.nextId(), isNew: true };
  }

  /** Counts a write if it comes from a new isolate. */
  countWrite({ isNew = false, hasLocation = true }: Place): void {
    if (!isNew) return;
    const { history, plan } = this;
    history.count(
      `writes of new isolates ${hasLocation ? "in far regions" : "without a location"}`,
    );
    if (plan.regions.length === 5)
      history.count("writes of new isolates, among them: five replicas");
    if (plan.isBeyondWindow) history.count("writes of new isolates, among them: beyond the window");
  }

  /** Draws the place of a request with the root token. */
  rootPlace(): Place {
    return { ...this.place(), token: null };
  }

  isolateName({ region, isolate }: Place): string {
    return `${region}.${isolate}.${this.#generations.get(region) ?? 0}`;
  }

  /** Ends the isolates of a region. */
  forget(region: Region): void {
    this.world.forget(region);
    this.#generations.set(region, (this.#generations.get(region) ?? 0) + 1);
  }

  /** Lets work run in the background, as a member of a set until it ends. */
  start(work: Promise<unknown>, all = this.traffic): void {
    const guarded = work
      .catch((error: unknown) => this.history.find("exception", String((error as Error).stack)))
      .finally(() => all.delete(guarded));
    all.add(guarded);
  }

  /** Waits for the end of the traffic. */
  async settle(): Promise<void> {
    await Promise.all(this.traffic);
  }

  /** Records that a client has seen a revision. */
  see(revision: number): void {
    this.history.sightings.push({ atMs: this.nowMs, at: this.nextMoment(), revision });
  }

  /** Records that the store may keep the values in a text for some more time. */
  hold(text: string, forMs: number): void {
    const { heldUntil } = this.history;
    for (const marker of markersIn(text))
      heldUntil.set(marker, Math.max(heldUntil.get(marker) ?? 0, this.nowMs + forMs));
  }
}

const bulkyFields = new Set(["data", "from", "to", "value", "members", "counts"]);

function gistOf(body: unknown): string {
  if (body instanceof Error) return body.message;
  const { messages, results, requests } = (body ?? {}) as Record<string, unknown>;
  const text = JSON.stringify(messages ?? results ?? requests ?? body, (name, value: unknown) =>
    bulkyFields.has(name) ? undefined : value,
  );
  return text.replaceAll('"', "").slice(0, 300);
}
