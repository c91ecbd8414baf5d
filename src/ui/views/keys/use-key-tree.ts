import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { countKeys } from "../../../admin/facts.ts";
import type { Connection } from "../../../client/connection.ts";
import { hasCode } from "../../../client/error.ts";
import { type Total, updateTotal } from "../../model/total.ts";
import {
  addLifetimes,
  addPage,
  findUnknownLifetimes,
  applyChanges,
  foldersOf,
  removeFolder,
  type Tree,
} from "../../model/tree.ts";
import { useRetry } from "../../parts/hooks.ts";
import { followChanges, type LiveChange } from "../../store/changes.ts";
import { findFolders, listFolder, listKeysFrom } from "../../store/folders.ts";
import { hasKeys } from "../../store/keys.ts";

/** The pause before each round of requests for lifetimes, in ms. */
const lifetimesMs = 1000;

export interface KeyTreeOptions {
  readonly connection: Connection;
  /** The common beginning of all keys shown. */
  readonly root: string;
  readonly delimiter: string;
  /** The folders of this key are opened. */
  readonly selected: string | null;
  readonly isActive: boolean;
  readonly onChanges: (changes: readonly LiveChange[]) => void;
  /** Called when the keys are loaded anew, because changes may be missing. */
  readonly onReload: () => void;
}

export interface KeyTreeState {
  readonly tree: Tree;
  /** The number of keys in each loaded folder, once they are counted. */
  readonly totals: ReadonlyMap<string, Total>;
  readonly open: ReadonlySet<string>;
  readonly error: unknown;
  /** The reason why no changes arrive; null if they do. */
  readonly watchError: unknown;
  readonly toggle: (folder: string) => void;
  readonly loadMore: (folder: string) => void;
  readonly reload: () => void;
}

/**
 * Loads folders when they are opened, and keeps them up to date. The connection, root and delimiter must stay
 * the same.
 */
export function useKeyTree(options: KeyTreeOptions): KeyTreeState {
  const { connection, root, delimiter, selected, isActive } = options;
  const [tree, setTree] = useState<Tree>(new Map());
  const [totals, setTotals] = useState<KeyTreeState["totals"]>(new Map());
  const [open, setOpen] = useState<ReadonlySet<string>>(new Set());
  const [error, setError] = useState<unknown>(null);
  const [watchError, setWatchError] = useState<unknown>(null);
  /** Counts how often the tree was loaded anew; 0 before the first time. */
  const [generation, setGeneration] = useState(0);
  /** The revision up to which the tree shows all changes. */
  const position = useRef(0);
  const ending = useMemo(() => new AbortController(), []);
  const { signal } = ending;
  const onChanges = useRef(options.onChanges);
  onChanges.current = options.onChanges;
  const openNow = useRef(open);
  openNow.current = open;
  /** For each running request, the changes that arrived since it began. */
  const arrivals = useRef(new Set<LiveChange[]>());

  /** Runs requests. `arrived` collects the changes that arrive meanwhile. Returns null after an error. */
  const track = async <T>(work: (arrived: LiveChange[]) => Promise<T>): Promise<T | null> => {
    const arrived: LiveChange[] = [];
    arrivals.current.add(arrived);
    try {
      return await work(arrived);
    } catch (reason) {
      if (!signal.aborted) setError(reason);
      return null;
    } finally {
      arrivals.current.delete(arrived);
    }
  };

  const count = (prefix: string): Promise<unknown> =>
    track(async (arrived) => {
      const total = updateTotal(await countKeys(connection, prefix, signal), prefix, arrived);
      setTotals((last) => new Map(last).set(prefix, total));
    });

  /** Adds a page to the tree, or to an empty one. Returns its revision. */
  const load = (prefix: string, cursor: string | null, isFirst = false): Promise<number | null> =>
    track(async (arrived) => {
      const listing = { connection, prefix, delimiter, signal };
      const page = await listFolder(listing, cursor);
      // The tree had no place for these yet.
      const newer = arrived.filter(({ revision }) => revision > page.revision);
      setTree((last) =>
        applyChanges(addPage(isFirst ? new Map() : last, prefix, page), delimiter, newer),
      );
      if (isFirst) setTotals(new Map());
      setError(null);
      if (cursor === null) {
        void count(prefix);
        void track(() =>
          findFolders(listing, page, (items) =>
            setTree((last) =>
              last.has(prefix) ? addPage(last, prefix, { ...last.get(prefix)!, items }) : last,
            ),
          ),
        );
      }
      return page.revision;
    });

  const reload = async (): Promise<void> => {
    if (position.current > 0) options.onReload();
    const revision = await load(root, null, true);
    if (revision === null) return;
    position.current = revision;
    setGeneration((last) => last + 1);
    await Promise.all([...openNow.current].map((folder) => load(folder, null)));
  };

  const receive = (changes: readonly LiveChange[]): void => {
    position.current = changes.at(-1)!.revision;
    for (const arrived of arrivals.current) arrived.push(...changes);
    setTree((last) => applyChanges(last, delimiter, changes));
    setTotals(
      (last) =>
        new Map([...last].map(([name, total]) => [name, updateTotal(total, name, changes)])),
    );
    onChanges.current(changes);
    void track((arrived) => removeEmptyFolders(changes, arrived));
  };

  /** A deletion can leave folders without keys, which only the store knows. */
  const removeEmptyFolders = async (
    changes: readonly LiveChange[],
    arrived: readonly LiveChange[],
  ): Promise<void> => {
    const checked = new Set<string>();
    for (const { type, key } of changes) {
      if (type === "put") continue;
      for (const folder of foldersOf(key, root, delimiter).toReversed()) {
        // One request for each folder, also if thousands of its keys are deleted at once.
        if (checked.has(folder)) break;
        checked.add(folder);
        if (await hasKeys(connection, folder).catch(() => true)) break;
        if (arrived.some((each) => each.type === "put" && each.key.startsWith(folder))) break;
        setTree((last) => removeFolder(last, folder));
      }
    }
  };

  useEffect(() => {
    void reload();
    return () => ending.abort();
  }, []);
  useRetry(error, () => void reload());

  useEffect(() => {
    if (!selected?.startsWith(root)) return;
    const folders = foldersOf(selected, root, delimiter).filter((folder) => !open.has(folder));
    if (folders.length === 0) return;
    setOpen(new Set([...open, ...folders]));
    // The first load includes the open folders.
    if (generation === 0) return;
    for (const folder of folders) if (!tree.has(folder)) void load(folder, null);
  }, [selected]);

  useEffect(() => {
    if (!isActive || generation === 0) return undefined;
    const stop = new AbortController();
    const from = position.current;
    followChanges(connection, { prefix: root, from, signal: stop.signal }, receive).catch(
      (reason: unknown) => {
        if (stop.signal.aborted) return;
        // The watch continues from the present state.
        if (hasCode(reason, "compacted", "future_revision")) void reload();
        else setWatchError(reason);
      },
    );
    return () => stop.abort();
  }, [isActive, generation]);

  // A deletion can remove all loaded keys of a folder that has more.
  const [emptied, { cursor = null } = {}] =
    [...tree].find(([, each]) => each.items.length === 0 && each.cursor !== null) ?? [];
  useEffect(() => {
    if (emptied !== undefined) void load(emptied, cursor);
  }, [emptied, cursor]);

  useLifetimes(options, tree, setTree);

  return {
    tree,
    totals,
    open,
    error,
    watchError,
    toggle: (folder) => {
      const next = new Set(open);
      if (!next.delete(folder)) {
        next.add(folder);
        if (!tree.has(folder)) void load(folder, null);
      }
      setOpen(next);
    },
    loadMore: (folder) => void load(folder, tree.get(folder)?.cursor ?? null),
    reload: () => void reload(),
  };
}

/** Completes the expirations and leases in the tree. A watch does not report them, so changed keys are listed again. */
function useLifetimes(
  { connection, delimiter, isActive }: KeyTreeOptions,
  tree: Tree,
  setTree: (update: (last: Tree) => Tree) => void,
): void {
  const treeNow = useRef(tree);
  treeNow.current = tree;
  const [round, setRound] = useState(0);
  const hasUnknown = useMemo(() => findUnknownLifetimes(tree).length > 0, [tree]);
  useEffect(() => {
    if (!hasUnknown || !isActive) return undefined;
    const stop = new AbortController();
    const complete = async (): Promise<void> => {
      for (const [folder, key] of findUnknownLifetimes(treeNow.current)) {
        const listing = { connection, prefix: folder, delimiter, signal: stop.signal };
        const listed = await listKeysFrom(listing, key.name);
        setTree((last) => addLifetimes(last, folder, key, listed));
      }
    };
    const next = (): void => setRound((last) => last + 1);
    const timer = setTimeout(() => void complete().then(next, next), lifetimesMs);
    return () => {
      clearTimeout(timer);
      stop.abort();
    };
  }, [hasUnknown, isActive, round]);
}
