import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { readManifest } from "../../admin/backups.ts";
import { readHistory } from "../../admin/facts.ts";
import { formatTime } from "../model/format.ts";
import { useApp } from "../parts/context.ts";
import { useLoad } from "../parts/hooks.ts";
import { KeyText } from "../parts/text.tsx";
import type { UndoPoint } from "../parts/undo-points.ts";
import { RestoreKeysDialog } from "./keys/restore-keys.tsx";
import { RestoreDialog } from "./restore.tsx";

const maxShown = 3;

/** Offers to undo the last deletions and replacements of this browser. */
export function Undo({ onDone }: { readonly onDone: () => void }): VNode {
  const { route, scope, undo } = useApp();
  const [asked, setAsked] = useState<UndoPoint | null>(null);
  const isShown = (point: UndoPoint): boolean =>
    "backup" in point
      ? !("namespace" in route) || [point.namespace, point.source].includes(route.namespace)
      : // A read of the history would wake the namespace on other pages.
        route.page === "keys" &&
        route.namespace === point.namespace &&
        (scope?.prefixes.some((each) => point.prefix.startsWith(each)) ?? true);
  const dialog = { onDone, onClose: () => setAsked(null) };
  return (
    <>
      {undo.points
        .filter((point) => (scope?.can.includes("write") ?? true) && isShown(point))
        .slice(0, maxShown)
        .map((point) => (
          <Offer key={JSON.stringify(point)} point={point} onAsk={() => setAsked(point)} />
        ))}
      {asked === null ? null : "backup" in asked ? (
        <RestoreDialog {...asked} id={asked.backup} {...dialog} />
      ) : (
        <RestoreKeysDialog {...asked} {...dialog} />
      )}
    </>
  );
}

/** Appears only if the token can read the backup or the history. */
function Offer({ point, onAsk }: { point: UndoPoint; onAsk: () => void }): VNode | null {
  const { store, isEditing, undo } = useApp();
  const { data: timeMs } = useLoad(async (signal) => {
    const connection = store.open(point.namespace);
    if ("backup" in point)
      return (await readManifest(connection, point.backup, signal)).created * 1000;
    const { readable_from: oldest } = await readHistory(connection, signal);
    return (oldest ?? Infinity) <= point.revision ? point.timeMs : null;
  }, []);
  if (timeMs === null) return null;
  return (
    <div class="paused undo row">
      <p role="status">
        {"backup" in point ? (
          `To undo ${point.action ?? "the change"}: the safety backup of ${formatTime(timeMs)} has the previous keys of ${point.namespace}.`
        ) : (
          <>
            To undo the deletion of {formatTime(timeMs)}: revision {point.revision} has the previous
            keys with the prefix <KeyText text={point.prefix} />.
          </>
        )}
        {isEditing ? "" : " Turn on edit mode first."}
      </p>
      {isEditing ? (
        <button type="button" onClick={onAsk}>
          Undo …
        </button>
      ) : null}
      <button type="button" class="quiet" onClick={() => undo.replace(point)}>
        Dismiss
      </button>
    </div>
  );
}
