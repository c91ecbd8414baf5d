import type { VNode } from "preact";
import { formatTimeOfDay } from "../../model/format.ts";
import { formatRoute, type KeysRoute } from "../../model/route.ts";
import { KeyText } from "../../parts/text.tsx";
import type { LiveChange } from "../../store/changes.ts";

interface FeedProps {
  readonly route: KeysRoute;
  /** The newest first. */
  readonly changes: readonly LiveChange[];
}

const names = { put: "written", delete: "deleted", expire: "expired" } as const;

/** Lists changes as they happen. */
export const Feed = ({ route, changes }: FeedProps): VNode => (
  <details>
    <summary>Live changes</summary>
    {changes.length === 0 ? (
      <p class="muted">Changes appear here as they happen.</p>
    ) : (
      <ol class="feed">
        {changes.map(({ type, key, revision, isNew, receivedMs }) => (
          <li key={`${revision} ${key}`}>
            <span class="muted">{formatTimeOfDay(receivedMs)}</span>
            <span class={`badge ${type}`}>{isNew ? "created" : names[type]}</span>
            <a href={formatRoute({ ...route, key })}>
              <KeyText text={key} />
            </a>
          </li>
        ))}
      </ol>
    )}
  </details>
);
