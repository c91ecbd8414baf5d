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
      ? !("namespace" in route) || route.namespace === point.namespace
      : // A read of the history would wake the namespace on other pages.
        route.page === "keys" &&
        route.namespace === point.namespace &&
        (scope?.prefixes.some((each) => point.prefix.startsWith(each)) ?? true);
  const dialog = {
    onDone: () => {
      undo.replace(asked, null);
      onDone();
    },
    onClose: () => setAsked(null),
  };
  return (
    <>
      {undo.points
        .filter((point) => (scope?.can.includes("write") ?? true) && isShown(point))
        .slice(0, maxShown)
        .map((point) => (
          <Offer key={point.timeMs} point={point} onAsk={() => setAsked(point)} />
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
  const { data: isKept } = useLoad(async (signal) => {
    const connection = store.open(point.namespace);
    if ("backup" in point) return !!(await readManifest(connection, point.backup, signal));
    return ((await readHistory(connection, signal)).readable_from ?? Infinity) <= point.revision;
  }, []);
  if (!isKept) return null;
  return (
    <div class="paused undo row">
      <p role="status">
        {formatTime(point.timeMs)}:{" "}
        {"backup" in point ? (
          `a safety backup has the previous keys of ${point.namespace}.`
        ) : (
          <>
            keys with the prefix <KeyText text={point.prefix} /> were deleted after revision{" "}
            {point.revision}.
          </>
        )}
        {isEditing ? "" : " Turn on edit mode to undo this."}
      </p>
      {isEditing ? (
        <button type="button" onClick={onAsk}>
          Undo …
        </button>
      ) : null}
      <button type="button" class="quiet" onClick={() => undo.replace(point, null)}>
        Dismiss
      </button>
    </div>
  );
}
