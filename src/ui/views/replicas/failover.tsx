import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type Attempt, describeAttempts, scaleMsOf, toBars, toMarks } from "../../model/latency.ts";
import type { ClusterStatus } from "../../../protocol/cluster-status.ts";
import type { ReplicaEvent } from "../../model/replicas.ts";
import { formatMs, formatTimeOfDay } from "../../model/format.ts";
import { useApp } from "../../parts/context.ts";
import { Plot } from "../../parts/plot.tsx";
import { runWriteTest, testKey } from "../../store/write-test.ts";

interface FailoverProps {
  readonly namespace: string;
  readonly status: ClusterStatus;
  /** The changes of the replicas, from whatever has caused them. */
  readonly events: readonly ReplicaEvent[];
  readonly onKill: (id: string) => void;
}

/** Lets a new user watch how writes continue when the leader is killed. */
export function Failover({ namespace, status, events, onKill }: FailoverProps): VNode {
  const { store, isActive, isEditing } = useApp();
  const [isStarted, setStarted] = useState(false);
  const isWriting = isStarted && isEditing;
  useEffect(() => setStarted(false), [isEditing]);
  const [attempts, setAttempts] = useState<readonly Attempt[]>([]);
  useEffect(() => {
    if (!isWriting || !isActive) return undefined;
    const ending = new AbortController();
    void runWriteTest(store.connect(namespace, 0), setAttempts, ending.signal);
    return () => ending.abort();
  }, [isWriting, isActive]);
  const { leader } = status;
  return (
    <section class="panel" aria-labelledby="failover-title">
      <h2 id="failover-title">Watch a failover</h2>
      <p class="muted">
        This cluster runs on your machine, so you can break it, in all its namespaces at once. The
        test writes the key <code>{testKey}</code> five times a second, and deletes it at the end.
        {isEditing ? "" : " Turn on edit mode to start it."}
      </p>
      <div class="actions start">
        <button
          type="button"
          class={isWriting ? "" : "primary"}
          disabled={!isEditing}
          onClick={() => setStarted(!isWriting)}
        >
          {isWriting ? "Stop writing" : "Start writing"}
        </button>
        <button
          type="button"
          class={isWriting ? "dangerous" : ""}
          disabled={leader === null}
          onClick={() => onKill(leader!)}
        >
          {leader === null ? "No leader" : `Kill the leader, replica ${leader}`}
        </button>
      </div>
      {attempts.length === 0 ? null : <Chart attempts={attempts} events={events} />}
    </section>
  );
}

/** The time that the chart shows, in ms. */
const spanMs = 30_000;

interface ChartProps {
  readonly attempts: readonly Attempt[];
  readonly events: readonly ReplicaEvent[];
}

/** Shows the duration of each write, and numbers the moments at which the replicas changed. */
function Chart({ attempts, events }: ChartProps): VNode {
  const nowMs = Date.now();
  const marks = toMarks(events, nowMs, spanMs);
  return (
    <figure>
      <svg class="labels" aria-hidden="true">
        {marks.map(({ number, x }) => (
          <text key={number} x={`${x}%`} y="1em">
            {number}
          </text>
        ))}
      </svg>
      <Plot
        top={scaleMsOf(attempts, nowMs)}
        format={formatMs}
        labels={["30 s ago", "20 s", "10 s", "now"]}
        description="Measured latency of each write in the last 30 s"
      >
        {toBars(attempts, nowMs, spanMs).map(({ x, width, height, type }) => (
          <rect class={type} x={x} y={100 - height} width={width} height={height} />
        ))}
        {marks.map(({ number, x }) => (
          <line key={number} x1={x} x2={x} y1="0" y2="100" />
        ))}
      </Plot>
      <figcaption>{describeAttempts(attempts)}</figcaption>
      <ol class="marks">
        {marks.map(({ number, events: together }) => (
          <li key={number}>
            <strong>{number}</strong> {formatTimeOfDay(together[0]!.timeMs)}:{" "}
            {together.map(({ text }) => text).join(". ")}
          </li>
        ))}
      </ol>
    </figure>
  );
}
