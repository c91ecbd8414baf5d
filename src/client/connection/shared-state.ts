/**
 * The state that all clients of a namespace share, because a Worker often creates a client for each request. With state
 * of its own, such a client would know no sequence number, and would always have a full retry budget.
 */
import { RetryBudget } from "./retry-budget.ts";

/** Limits the memory for one store. */
const maxNamespaces = 10_000;

export interface SharedState {
  /** The last `KV-Sequence` of the namespace. A retry sends it as `retry_floor`: see retry.ts. */
  sequence?: number;
  readonly retryBudget: RetryBudget;
}

/** The states of one store, by namespace. */
type States = Map<string | null, SharedState>;

const statesByUrl = new Map<string, States>();
const statesByBinding = new WeakMap<object, States>();

/** @param store its URL or its binding. */
export function sharedStateOf(store: string | object, namespace: string | null): SharedState {
  const stores = (typeof store === "string" ? statesByUrl : statesByBinding) as Map<
    unknown,
    States
  >;
  if (!stores.has(store)) stores.set(store, new Map());
  const states = stores.get(store)!;
  if (states.size > maxNamespaces) states.clear();
  if (!states.has(namespace)) states.set(namespace, { retryBudget: new RetryBudget() });
  return states.get(namespace)!;
}
