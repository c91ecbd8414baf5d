/**
 * The state that the clients of a namespace share, because a Worker often creates a client for each request. With state
 * of its own, such a client would know no sequence number, and would always have a full retry budget.
 *
 * A Worker also creates a binding for each request, and a client cannot see the store or the props of a binding. So the two
 * parts of the state are shared differently:
 *
 * - The sequence number stays with its binding. With the number of another namespace, a retry could apply a write twice.
 * - The retry budget belongs to the `fetch` method, which all bindings of an isolate have in common. Bindings to different
 *   stores or namespaces therefore share a budget unless their clients name different namespaces. That can only cost a retry.
 */
import { RetryBudget } from "./retry-budget.ts";

/** Limits the memory for one store. */
const maxNamespaces = 10_000;

export interface SharedState {
  /** The last `KV-Sequence` of the namespace. A retry sends it as `retry_floor`: see floors.ts. */
  sequence?: number;
  /** The Unix time in ms at which `sequence` was current, if that is known. */
  sequenceAtMs?: number;
  /** True if the store has rejected `time_floor` as unknown. Later writes rely on `sequence` alone. */
  isOlderStore?: boolean;
  /** The last time floor that the store has named, minus the client's clock. The namespaces of a URL share it. */
  timeFloorOffsetMs?: number;
  /** The estimated travel time to the store, in ms: see attempt-times.ts. Only the state without a namespace has it. */
  travelMs?: number;
  readonly retryBudget: RetryBudget;
}

/** The states of one store, by namespace. */
type States = Map<string | null, SharedState>;

const statesByUrl = new Map<string, States>();
const statesByObject = new WeakMap<object, States>();

/** @param store its URL, its binding, or the `fetch` method of bindings. */
export function sharedStateOf(store: string | object, namespace: string | null): SharedState {
  const stores = (typeof store === "string" ? statesByUrl : statesByObject) as Map<unknown, States>;
  if (!stores.has(store)) stores.set(store, new Map());
  const states = stores.get(store)!;
  if (states.size > maxNamespaces) states.clear();
  if (!states.has(namespace)) states.set(namespace, { retryBudget: budgetOf(store, namespace) });
  return states.get(namespace)!;
}

function budgetOf(store: string | object, namespace: string | null): RetryBudget {
  const { fetch } = store as { readonly fetch?: unknown };
  const isBinding = typeof store === "object" && typeof fetch === "function";
  return isBinding ? sharedStateOf(fetch, namespace).retryBudget : new RetryBudget();
}
