import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { readCluster, readMembers } from "../../../admin/members.ts";
import type { Connection } from "../../../client/connection.ts";
import { formatTimeOfDay } from "../../model/format.ts";
import type { ClusterReplica, ClusterStatus } from "../../../protocol/cluster-status.ts";
import {
  describeChanges,
  type Faults,
  healthOf,
  type ReplicaEvent,
  summarize,
  type Transition,
} from "../../model/replicas.ts";
import { registry } from "../../model/route.ts";
import { canManage } from "../../model/scope.ts";
import { useApp } from "../../parts/context.ts";
import { Failure } from "../../parts/failure.tsx";
import { type Loaded, useLoad, usePolling } from "../../parts/hooks.ts";
import { Loading } from "../../parts/loading.tsx";
import { withCommands } from "../../parts/text.tsx";
import { LocalCluster } from "../../store/cluster.ts";
import { healthIntervalMs, useNamespaceState, Verdict } from "../outage.tsx";
import { Failover } from "./failover.tsx";
import { FaultButtons } from "./fault-buttons.tsx";
import { type GroupChange, GroupChangeDialog } from "./member-dialog.tsx";
import { PlacementPanel } from "./placement.tsx";
import { ReplicaCard } from "./replica-card.tsx";

/** Each poll wakes a deployed namespace, so it is asked less often than a local one. In ms. */
const pollingMs = { local: 250, deployed: 3000 } as const;

/** The time after which a replica counts as unreachable, in ms. */
const timeoutMs = { local: 500, deployed: 1000 } as const;

/** Shows the replicas of a namespace, and changes them. */
export function Replicas({ namespace }: { readonly namespace: string }): VNode {
  const { store, scope, isEditing: isEditMode } = useApp();
  const isEditing = isEditMode && canManage(scope);
  // The next poll retries a failed one, and the page shows the failure at once.
  const [connection] = useState(() => store.connect(namespace, 0));
  const [cluster] = useState(() => new LocalCluster(store.url));
  const [faults, setFaults] = useState<Faults | null>(null);
  const [faultError, setFaultError] = useState<unknown>(null);
  const { data: status, error, reload } = useStatus(connection, cluster, faults, setFaults);
  const [transitions, isChanging] = useTransitions(connection, status);
  const state = useNamespaceState(namespace, faults ? healthIntervalMs : pollingMs.deployed);
  const [change, setChange] = useState<GroupChange | null>(null);
  const log = useLog(status);
  const run = (action: Promise<Faults>): void => {
    setFaultError(null);
    action.then(setFaults, setFaultError);
  };
  const summary = status === null ? null : summarize(status, faults);
  const isOutage = summary?.level === "bad";
  const batchers = Object.entries(status?.batchers ?? {})
    .map(([region, count]) => `${count} in ${region}`)
    .join(", ");
  const canLead = (replica: ClusterReplica): boolean =>
    replica.id !== status!.leader &&
    healthOf(replica, status!, faults).level !== "bad" &&
    transitions?.has(replica.id) !== true;
  return (
    <main id="content" class="column">
      <div class="title">
        <h1>Replicas</h1>
        <Verdict state={state} />
        {status && <p class="hint">Worker release {status.release}</p>}
        {isEditing && status !== null ? (
          <button type="button" class="primary" onClick={() => setChange({ type: "add" })}>
            Add a replica
          </button>
        ) : null}
      </div>
      {namespace === registry ? (
        <p class="muted">These replicas keep the list of namespaces and the revoked tokens.</p>
      ) : null}
      <Failure error={error} onRetry={reload} />
      <Failure error={faultError} />
      {summary === null || error !== null ? null : (
        <p class={isOutage ? "notice bad headline" : undefined} role="status">
          {summary.text}
        </p>
      )}
      {batchers === "" ? null : <p class="muted">Batchers in use: {batchers}</p>}
      {status?.warnings.map(({ detail }) => (
        <p key={detail} class={isOutage ? "muted" : "notice warning"}>
          <span>Warning: {withCommands(detail)}</span>
        </p>
      ))}
      {faults === null || status === null ? null : (
        <p class="muted">
          A fault that you inject here affects the replica with that id in all namespaces.
        </p>
      )}
      {status === null ? (
        error === null ? (
          <Loading />
        ) : null
      ) : (
        <ul class={error === null ? "replicas" : "replicas stale"}>
          {status.replicas.map((replica) => (
            <ReplicaCard
              key={replica.id}
              replica={replica}
              status={status}
              faults={faults}
              transition={transitions?.get(replica.id) ?? null}
            >
              {isEditing ? (
                <MemberButtons replica={replica} canLead={canLead(replica)} onChange={setChange} />
              ) : null}
              {faults === null ? null : (
                <FaultButtons id={replica.id} faults={faults} cluster={cluster} run={run} />
              )}
            </ReplicaCard>
          ))}
        </ul>
      )}
      {faults === null || status === null || namespace === registry ? null : (
        <Failover
          namespace={namespace}
          status={status}
          events={log}
          onKill={(id) => run(cluster.change(id, "kill"))}
        />
      )}
      {status === null || namespace === registry ? null : (
        <PlacementPanel
          namespace={namespace}
          connection={connection}
          status={status}
          isChanging={isChanging}
        />
      )}
      <Events log={log} />
      {change === null || status === null ? null : (
        <GroupChangeDialog
          change={change}
          connection={store.open(namespace)}
          status={status}
          onDone={reload}
          onClose={() => setChange(null)}
        />
      )}
    </main>
  );
}

interface MemberButtonsProps {
  readonly replica: ClusterReplica;
  /** True if the leadership can be transferred to this replica. */
  readonly canLead: boolean;
  readonly onChange: (change: GroupChange) => void;
}

const MemberButtons = ({ replica, canLead, onChange }: MemberButtonsProps): VNode => (
  <div class="actions">
    {!canLead ? null : (
      <button type="button" onClick={() => onChange({ type: "lead", replica })}>
        Make leader
      </button>
    )}
    <button type="button" onClick={() => onChange({ type: "replace", replica })}>
      Replace
    </button>
    <button type="button" class="dangerous" onClick={() => onChange({ type: "remove", replica })}>
      Remove
    </button>
  </div>
);

const Events = ({ log }: { readonly log: readonly ReplicaEvent[] }): VNode => (
  <section class="panel" aria-labelledby="events-title">
    <h2 id="events-title">Events</h2>
    {log.length === 0 ? <p class="muted">Changes of leader and members appear here.</p> : null}
    <div role="log">
      <ol class="feed">
        {log.map(({ timeMs, text }) => (
          <li key={`${timeMs} ${text}`}>
            <span class="muted">{formatTimeOfDay(timeMs)}</span> {text}
          </li>
        ))}
      </ol>
    </div>
  </section>
);

/**
 * Polls the status of the replicas, and reads the injected faults whenever a replica fails or returns.
 *
 * @param faults null unless the store is a local cluster.
 */
function useStatus(
  connection: Connection,
  cluster: LocalCluster,
  faults: Faults | null,
  setFaults: (faults: Faults | null) => void,
): Loaded<ClusterStatus> {
  const { isActive } = useApp();
  const place = faults === null ? "deployed" : "local";
  /** Changes when a replica fails or returns, such as by a command in a terminal. */
  const [responding, setResponding] = useState("");
  const local = useLoad(async () => {
    setFaults(await cluster.readFaults());
    return true;
  }, [cluster, responding]);
  const polled = usePolling(
    (signal) => readCluster(connection, signal, timeoutMs[faults?.slow ? "deployed" : place]),
    // The first response decides how often to ask.
    {
      intervalMs: pollingMs[place],
      isActive: isActive && (local.data !== null || local.error !== null),
    },
    [connection],
  );
  const status = polled.data;
  useEffect(() => {
    if (faults === null || status === null) return;
    setResponding(status.replicas.flatMap(({ id, reachable }) => (reachable ? [id] : [])).join());
  }, [status]);
  return polled;
}

/** Returns the replicas that are joining or leaving, and whether there are any. */
function useTransitions(
  connection: Connection,
  status: ClusterStatus | null,
): [ReadonlyMap<string, Transition> | null, boolean] {
  const { isActive } = useApp();
  const memberIds = status?.replicas.map(({ id }) => id).join() ?? "";
  const [isChanging, setChanging] = useState(false);
  const { data: transitions } = usePolling(
    async (signal) => {
      const { members } = await readMembers(connection, signal);
      const found = new Map(
        members.flatMap(({ id, role }) => (role === "voter" ? [] : [[id, role]])),
      );
      setChanging(found.size > 0);
      return found;
    },
    // Members rarely change, so they are read once, and again only during a change.
    { intervalMs: isChanging ? 1000 : null, isActive: isActive && memberIds !== "" },
    [memberIds],
  );
  return [transitions, isChanging];
}

/** Records the differences between successive states, the newest first. */
function useLog(status: ClusterStatus | null): readonly ReplicaEvent[] {
  const [log, setLog] = useState<readonly ReplicaEvent[]>([]);
  const previous = useRef<ClusterStatus | null>(null);
  useEffect(() => {
    const before = previous.current;
    previous.current = status;
    if (before === null || status === null) return;
    const timeMs = Date.now();
    const entries = describeChanges(before, status).map((text) => ({ timeMs, text }));
    if (entries.length > 0) setLog((last) => [...entries.toReversed(), ...last].slice(0, 50));
  }, [status]);
  return log;
}
