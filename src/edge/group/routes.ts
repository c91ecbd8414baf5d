import type { KnownGroup } from "./known-group.ts";

/** A replica counts as unreachable for this long after its timeout, in ms. That covers the retry of a request. */
const unreachableMs = 10_000;

/** The replicas of a group that this isolate has failed to reach. An error here costs time, and does no harm. */
export class Routes {
  readonly #unreachableUntilMs = new Map<string, number>();

  /** True if a replica has just failed to respond, so that no step should wait for it again. */
  isUnreachable(id: string): boolean {
    const untilMs = this.#unreachableUntilMs.get(id);
    return untilMs !== undefined && Date.now() < untilMs;
  }

  noteUnreachable(id: string): void {
    this.#unreachableUntilMs.set(id, Date.now() + unreachableMs);
  }

  noteResponse(id: string): void {
    this.#unreachableUntilMs.delete(id);
  }
}

const isolateRoutes = new WeakMap<KnownGroup, Routes>();

export function routesOf(known: KnownGroup): Routes {
  const routes = isolateRoutes.get(known) ?? new Routes();
  isolateRoutes.set(known, routes);
  return routes;
}

