import type { VNode } from "preact";
import { type NamespaceState, stateOf } from "../model/metrics.ts";
import { canMonitor } from "../model/scope.ts";
import { useApp } from "../parts/context.ts";
import { usePolling } from "../parts/hooks.ts";
import { ReplicasLink } from "../parts/replicas-link.tsx";
import { loadMetrics } from "../store/metrics.ts";

/** With the second for which a check waits for a replica that hangs, an outage shows within 2 s. In ms. */
export const healthIntervalMs = 800;

/** Checks the replicas of a namespace. Returns null while their present state is unknown. */
export function useNamespaceState(namespace: string, intervalMs: number): NamespaceState | null {
  const { store, scope, isActive } = useApp();
  const { data, error } = usePolling(
    async (signal) => stateOf(await loadMetrics(store, namespace, signal)),
    { intervalMs, isActive: isActive && canMonitor(scope, namespace) },
    [store],
  );
  return error === null && isActive ? data : null;
}

/** Shows a notice while the replicas of a namespace cannot accept writes. */
export const OutageMonitor = ({ namespace }: { readonly namespace: string }): VNode => (
  <Outage state={useNamespaceState(namespace, healthIntervalMs)} />
);

interface StateProps {
  readonly state: NamespaceState | null;
}

export const Verdict = ({ state }: StateProps): VNode | null =>
  state && <p class={`verdict health ${state.level}`}>{state.label}</p>;

export const Outage = ({ state }: StateProps): VNode | null =>
  state?.outage ? (
    <p class={`paused outage ${state.level}`} role="alert">
      <strong>{state.label}.</strong> {state.outage} <ReplicasLink />
    </p>
  ) : null;
