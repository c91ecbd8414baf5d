import type { VNode } from "preact";
import { otherReplicas } from "../../../protocol/partition.ts";
import { type Faults, separatedBy } from "../../model/replicas.ts";
import type { LocalCluster } from "../../store/cluster.ts";

interface FaultButtonsProps {
  readonly id: string;
  readonly faults: Faults;
  readonly cluster: LocalCluster;
  readonly run: (change: Promise<Faults>) => void;
}

/** Breaks and repairs one replica of a local cluster. */
export function FaultButtons({ id, faults, cluster, run }: FaultButtonsProps): VNode {
  const isKilled = faults.killed.includes(id);
  const isPaused = faults.paused.includes(id);
  const isSlow = faults.slow?.[id] !== undefined;
  const separated = separatedBy(faults);
  const isSeparated = separated.includes(id);
  const separate = (): void => {
    const others = isSeparated ? separated.filter((each) => each !== id) : [...separated, id];
    run(others.length === 0 ? cluster.heal() : cluster.partition([[otherReplicas], others]));
  };
  return (
    <div class="actions">
      <button
        type="button"
        aria-pressed={isKilled}
        onClick={() => run(cluster.change(id, isKilled ? "restart" : "kill"))}
      >
        {isKilled ? "Restart" : "Kill"}
      </button>
      <button
        type="button"
        aria-pressed={isPaused}
        disabled={isKilled}
        onClick={() => run(cluster.change(id, isPaused ? "resume" : "pause"))}
      >
        {isPaused ? "Resume" : "Pause"}
      </button>
      <button
        type="button"
        aria-pressed={isSlow}
        disabled={isKilled || isPaused}
        onClick={() => run(cluster.change(id, isSlow ? "resume" : "slow"))}
      >
        {isSlow ? "Speed up" : "Slow down"}
      </button>
      <button type="button" aria-pressed={isSeparated} onClick={separate}>
        {isSeparated ? "Reconnect" : "Disconnect"}
      </button>
    </div>
  );
}
