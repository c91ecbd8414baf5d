import type { VNode } from "preact";
import type { Connection } from "../../../client/connection.ts";
import { repairManual, type StoredCollection } from "../../../structures/collection/inspect.ts";
import { useLoad } from "../../parts/hooks.ts";
import { KeyText } from "../../parts/text.tsx";
import { loadCollections } from "../../store/collections.ts";

interface NoticeProps {
  readonly connection: Connection;
  /** Names that can be collections. */
  readonly names: readonly string[];
  /** The collections are loaded again when this number changes. */
  readonly revision?: number;
}

/** Returns no collections while they cannot be read, such as without permission. */
function useIndexed({ connection, names, revision }: NoticeProps): StoredCollection[] {
  const { data } = useLoad(
    (signal) => loadCollections(connection, names, signal),
    [connection, names.join(), revision],
  );
  return (data ?? []).filter(({ name, indexes }) => indexes.size > 0 && names.includes(name));
}

/** Blocks the form of a write that bypasses the indexes of a collection, until the user accepts that. */
export function IndexWarning(props: NoticeProps): VNode | null {
  const names = useIndexed(props).map(({ name }) => name);
  return names.length === 0 ? null : (
    <div class="notice warning" role="status">
      <p>
        The dashboard does not update the indexes of the collection{names.length > 1 ? "s " : " "}
        <KeyText text={names.join(", ")} />. After a change there, queries can miss records, and
        unique values can be duplicated.
      </p>
      <Repair />
      <Consent />
    </div>
  );
}

/** Like `IndexWarning`, for a form that has its own notice. */
export const IgnoreIndexes = (props: NoticeProps): VNode | null =>
  useIndexed(props).length === 0 ? null : <Consent />;

const Consent = (): VNode => (
  <label class="check">
    <input type="checkbox" required /> Ignore the indexes
  </label>
);

export function IncompleteIndexes(props: NoticeProps): VNode | null {
  const incomplete = useIndexed(props).flatMap(({ name, indexes }) =>
    [...indexes].flatMap(([index, isComplete]) => (isComplete ? [] : `${name}:${index}`)),
  );
  return incomplete.length === 0 ? null : (
    <div class="notice warning" role="status">
      <p>
        Incomplete {incomplete.length > 1 ? "indexes" : "index"}:{" "}
        <KeyText text={incomplete.join(", ")} />. Queries and writes can fail with{" "}
        <code>index_incomplete</code>.
      </p>
      <Repair />
    </div>
  );
}

export const Repair = (): VNode => (
  <p class="hint">
    To repair the indexes, call the collection’s <code>buildIndexes()</code> in your application:
    see {repairManual}.
  </p>
);
