import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Connection } from "../../../client/connection.ts";
import { hasCode } from "../../../client/error.ts";
import { collectionOfStates, collectionsOf } from "../../../structures/collection/inspect.ts";
import { toSentence } from "../../model/format.ts";
import { findIndexKeys } from "../../model/index-keys.ts";
import { formatTotal } from "../../model/total.ts";
import { useApp } from "../../parts/context.ts";
import { Failure } from "../../parts/failure.tsx";
import { useLoad } from "../../parts/hooks.ts";
import { Waiting } from "../../parts/loading.tsx";
import { withCommands } from "../../parts/text.tsx";
import type { LiveChange } from "../../store/changes.ts";
import { isMissing } from "../../store/namespaces.ts";
import { DeleteKeysDialog } from "./delete-keys.tsx";
import { IncompleteIndexes } from "./index-notices.tsx";
import { RestoreKeys } from "./restore-keys.tsx";
import { Tree } from "./tree.tsx";
import { useKeyTree } from "./use-key-tree.ts";

interface BrowserProps {
  readonly connection: Connection;
  readonly root: string;
  /** True if the user has typed `root`. */
  readonly isSearch: boolean;
  readonly delimiter: string;
  readonly selected: string | null;
  readonly onSelect: (key: string) => void;
  readonly onChanges: (changes: readonly LiveChange[]) => void;
  readonly onReload: () => void;
}

/** Shows the tree of the keys with a prefix. */
export function Browser({ onSelect, isSearch, ...props }: BrowserProps): VNode {
  const { root, selected } = props;
  const { isActive, isEditing } = useApp();
  const state = useKeyTree({ ...props, isActive });
  const folder = state.tree.get(root);
  const total = state.totals.get(root);
  const indexKeys = useMemo(() => findIndexKeys(state.tree, root), [state.tree, root]);
  const [isUnfolded, setUnfolded] = useState(false);
  const [isDeleting, setDeleting] = useState(false);
  const namespace = props.connection.namespace!;
  // The selected key is always in the list, and the list is never empty.
  const needsIndexKeys =
    [...indexKeys].some(
      (name) => name === selected || (name.endsWith("/") && selected?.startsWith(name)),
    ) || folder?.items.every(({ name }) => indexKeys.has(name));
  const showsIndexKeys = isUnfolded || needsIndexKeys;
  // The loaded keys name the collections, and a live change of their states loads them again.
  const names = new Set(collectionsOf([root]));
  let revision = 0;
  for (const item of [...state.tree.values()].flatMap(({ items }) => items)) {
    const name = collectionOfStates(item.name);
    if (name === undefined || item.type !== "key") continue;
    names.add(name);
    revision = Math.max(revision, item.revision);
  }
  return (
    <>
      <IncompleteIndexes connection={props.connection} names={[...names]} revision={revision} />
      {state.error === null ? null : (
        <div class={hasCode(state.error, "forbidden") ? "forbidden" : undefined}>
          <Failure error={state.error} onRetry={state.reload} />
        </div>
      )}
      {state.watchError instanceof Error ? (
        <div class="row hint">
          <span class="grow">
            Changes do not appear here: {withCommands(state.watchError.message)}.
          </span>
          <button type="button" onClick={state.reload}>
            Refresh
          </button>
        </div>
      ) : null}
      {isEditing && isSearch ? <RestoreKeys namespace={namespace} prefix={root} /> : null}
      {isDeleting ? (
        <DeleteKeysDialog namespace={namespace} prefix={root} onClose={() => setDeleting(false)} />
      ) : null}
      {folder === undefined ? (
        state.error === null ? (
          <Waiting />
        ) : null
      ) : folder.items.length === 0 && folder.cursor === null ? (
        <NoKeys connection={props.connection} root={root} />
      ) : (
        <>
          <div class="row">
            <p class="grow total">
              {total === undefined ? "Counting …" : toSentence(formatTotal(total))}
              {root === "" ? "" : " with this prefix"}
            </p>
            {indexKeys.size === 0 ? null : (
              <label class="check hint">
                <input
                  type="checkbox"
                  checked={showsIndexKeys}
                  disabled={needsIndexKeys}
                  onChange={(event) => setUnfolded(event.currentTarget.checked)}
                />
                Show index keys
              </label>
            )}
            {isEditing && isSearch ? (
              <button type="button" class="quiet" onClick={() => setDeleting(true)}>
                Delete by prefix …
              </button>
            ) : null}
          </div>
          <Tree
            state={state}
            root={root}
            hidden={showsIndexKeys ? undefined : indexKeys}
            selected={selected}
            onSelect={onSelect}
          />
        </>
      )}
    </>
  );
}

/** Says why the list is empty. The store lists no keys, without an error, for a namespace that does not exist. */
function NoKeys({ connection, root }: Pick<BrowserProps, "connection" | "root">): VNode | null {
  const { scope, isEditing } = useApp();
  const { data: isAbsent } = useLoad((signal) => isMissing(connection, signal), []);
  if (isAbsent === null) return null;
  if (isAbsent) {
    return (
      <p class="notice warning" role="status">
        This namespace does not exist. Check its name: the first write would create it.
        <a href="#/">Show all namespaces</a>
      </p>
    );
  }
  const mayWrite = scope?.can.includes("write") ?? true;
  return (
    <p class="empty">
      {root === ""
        ? `This namespace has no keys yet.${isEditing || !mayWrite ? "" : " Turn on edit mode to create one."}`
        : "No key has this prefix."}
    </p>
  );
}
