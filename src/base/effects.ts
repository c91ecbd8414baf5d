/**
 * Keeps the outcome `not_applied` true for requests with several steps.
 *
 * A step that fails knows only about itself, so its problem says that nothing was changed. Each step therefore records
 * its lasting effect in the `RequestEffects` of its request, and the error handler corrects the outcome.
 *
 * Only what clients can observe is an effect. The staged parts of a value or a restore are none, since no read shows
 * them and the replicas discard them. A change of the leader is none, since it can happen at any time.
 */
import type { Context } from "hono";
import type { RequestOutcome } from "../protocol/problem.ts";
import { Problem } from "./problem.ts";

/** The subject and the participle of the sentence that describes each effect. */
const descriptions = {
  listed: ["the name", "added to the list of namespaces"],
  unlisted: ["the name", "removed from the list of namespaces"],
  created: ["the namespace", "created"],
  history: ["the retention time of the history", "set"],
  entry: ["the title or placement of the namespace", "set"],
  lockReleased: ["the lock", "released"],
  leaseRevoked: ["its lease", "revoked, which deletes the keys of that lease"],
} as const;

export type Effect = keyof typeof descriptions;

const creationEffects: ReadonlySet<Effect> = new Set(["listed", "created"]);

/** The effects that the steps of one request have had so far. */
export class RequestEffects {
  /** The value is false if the effect is only possible: its step has ended without a response. */
  #effects: Map<Effect, boolean> | null = null;
  #isCreationShared: (() => boolean) | null = null;
  #isCreationForWrite = false;

  add(effect: Effect): void {
    (this.#effects ??= new Map()).set(effect, true);
  }

  /** Records that a step may have had an effect, or may have it later. */
  addPossible(effect: Effect): void {
    if (this.#effects?.has(effect) !== true) (this.#effects ??= new Map()).set(effect, false);
  }

  /**
   * Awaits a step and records its effect, as a possible one if the outcome of the step is unknown.
   *
   * @param hasEffect tells from the result whether the step has changed anything.
   */
  async track<Result>(
    effect: Effect,
    step: Promise<Result>,
    hasEffect: (result: Result) => boolean = () => true,
  ): Promise<Result> {
    try {
      const result = await step;
      if (hasEffect(result)) this.add(effect);
      return result;
    } catch (error) {
      if (error instanceof Problem && error.outcome === "unknown") this.addPossible(effect);
      throw error;
    }
  }

  /**
   * Records that the namespace is created only because a write needs it. The creation then shows only in the detail.
   * The outcome is that of the write, because a client decides by it whether to send the write again.
   */
  noteCreationForWrite(): void {
    this.#isCreationForWrite = true;
  }

  /**
   * Disregards the creation of the namespace if `isShared` returns true when the request fails. Simultaneous first
   * writes all take part in the creation, but the loser of a race for a key or a lock has changed nothing: the
   * winner would have created the namespace alone.
   *
   * The parts of a large value each take part in the creation, so the conditions of all calls must be true.
   */
  disregardCreationIf(isShared: () => boolean): void {
    const earlier = this.#isCreationShared;
    this.#isCreationShared = () => isShared() && (earlier?.() ?? true);
  }

  /** Returns the problem of a failed request, with an outcome and a detail that cover all its steps. */
  correct(problem: Problem): Problem {
    if (this.#effects === null || problem.outcome !== "not_applied") return problem;
    const effects = new Map(this.#effects);
    const isShared = this.#isCreationShared?.() === true;
    if (isShared || effects.get("created") === true) effects.delete("listed");
    // If this request's own creation is unconfirmed, another of its parts may have mistaken it for a foreign one.
    if (isShared && effects.get("created") === true) effects.delete("created");
    if (effects.size === 0) return problem;
    const sentences = [...effects].map(([effect, isCertain]) => {
      const [subject, participle] = descriptions[effect];
      return `${subject} ${isCertain ? "was" : "may have been"} ${participle}`;
    });
    const isForWrite = this.#isCreationForWrite;
    const counted = [...effects].filter(([effect]) => !(isForWrite && creationEffects.has(effect)));
    const outcome = counted.every(([, isCertain]) => isCertain) ? "applied" : "unknown";
    const rest = `nothing else was changed${isForWrite ? ", and the write itself was not applied" : ""}`;
    return withEffect(
      effects.has("created") ? withoutStatementOfAbsence(problem) : problem,
      `${sentences.join(", and ")}; ${rest}`,
      counted.length === 0 ? "not_applied" : outcome,
    );
  }
}

/** Removes the statement that the namespace does not exist from the problem of a creation that has failed halfway. */
function withoutStatementOfAbsence(problem: Problem): Problem {
  const detail = problem.message.replace(
    "does not exist, and could not be created",
    "was not ready",
  );
  return new Problem(problem.code, detail, problem);
}

/** Returns the detail of a failed step without its statement that nothing was changed, for a request with earlier steps. */
export const causeOf = ({ message }: Problem): string =>
  message.replace(/; nothing was changed(, so)?/, (_, so) => (so === undefined ? "" : ";"));

/** Adds to a problem what its request has changed. An unknown outcome stays unknown. */
export function withEffect(
  problem: Problem,
  description: string,
  outcome: RequestOutcome = "applied",
): Problem {
  return new Problem(problem.code, `${causeOf(problem)}; ${description}`, {
    headers: problem.headers,
    extra: problem.extra,
    outcome: problem.outcome === "unknown" ? "unknown" : outcome,
  });
}

/** Returns the effects of a request. All its clients of replicas share them. */
export function effectsOf(c: Context): RequestEffects {
  let effects = c.get("effects") as RequestEffects | undefined;
  if (effects === undefined) c.set("effects", (effects = new RequestEffects()));
  return effects;
}
