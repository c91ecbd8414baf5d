import type { ComponentChildren, VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { exportKeys } from "../../../admin/export.ts";
import { countKeys } from "../../../admin/facts.ts";
import type { Connection } from "../../../client/connection.ts";
import type { KeysRoute } from "../../model/route.ts";
import { limitsOf } from "../../model/scope.ts";
import { formatTotal } from "../../model/total.ts";
import { emptyDraft, type NewKeyContent } from "../../model/value.ts";
import { useApp } from "../../parts/context.ts";
import { useLoad, useSettled } from "../../parts/hooks.ts";
import { readSetting, writeSetting } from "../../parts/settings.ts";
import { KeyText } from "../../parts/text.tsx";
import type { LiveChange } from "../../store/changes.ts";
import { Export } from "../export.tsx";
import { Browser } from "./browser.tsx";
import { mayDiscard, useDraft } from "./drafts.ts";
import { Feed } from "./feed.tsx";
import { ImportFile } from "./import-file.tsx";
import { NewKey } from "./new-key.tsx";
import { Records } from "./records.tsx";
import { Search } from "./search.tsx";
import { Value } from "./value.tsx";

/** The changes that stay in the list. */
const maxChanges = 50;

/** Shows the keys of a namespace, and the selected value. */
export function Keys({ route }: { readonly route: KeysRoute }): VNode {
  const { store, scope, isEditing, navigate } = useApp();
  const { namespace, key } = route;
  const connection = store.open(namespace);
  const limits = limitsOf(scope);
  const roots = limits.length === 0 ? [""] : limits;
  const [prefix, typed, setTyped] = usePrefix(route);
  const [delimiter, setDelimiter] = useState(
    () => readSetting(() => localStorage, "delimiter") ?? "/",
  );
  /** The prefix of the keys that the list shows. */
  const root = prefix === "" ? (limits[0] ?? "") : prefix;
  /** Counts how often the value was loaded anew, because changes may be missing. */
  const [reloads, setReloads] = useState(0);
  const reloadValue = (): void => setReloads((last) => last + 1);
  const [writes, setWrites] = useState(0);
  const [changes, setChanges] = useState<readonly LiveChange[]>([]);
  const [change, setChange] = useState<LiveChange | null>(null);
  /** A key that is not saved yet. It stays while the user looks at others. */
  const [created, keepNew, showNew] = useDraft<NewKeyContent>(namespace, null);
  const [isShowingNew, setShowingNew] = useState(false);
  const receive = (received: readonly LiveChange[]): void => {
    setChanges((last) => [...received.toReversed(), ...last].slice(0, maxChanges));
    const own = received.findLast((each) => each.key === key);
    if (own !== undefined) setChange(own);
  };
  const select = (name: string | null): void => {
    setShowingNew(false);
    navigate({ ...route, key: name });
  };
  const create = (content: NewKeyContent): void => {
    showNew(content);
    setShowingNew(true);
    // A link to any key then changes the route, and so shows that key.
    if (key !== null) navigate({ ...route, key: null });
  };
  const isCreating = isEditing && isShowingNew && key === null && created !== null;
  useFocusRecovery(key, isCreating);
  return (
    <main id="content" class={`keys ${key !== null || isCreating ? "has-detail" : ""}`}>
      <h1 class="hidden">Keys of {namespace}</h1>
      <section class="panel browser" aria-label="Keys">
        <Filter
          typed={typed}
          delimiter={delimiter}
          limits={limits}
          onType={setTyped}
          onDelimiter={setDelimiter}
        >
          {isEditing ? (
            <>
              <button
                type="button"
                class="primary"
                onClick={() => create(created ?? { name: root, draft: emptyDraft })}
              >
                New key
              </button>
              {limits.length === 0 ? <ImportFile namespace={namespace} /> : null}
            </>
          ) : null}
          {limits.length > 0 ? null : (
            <Export
              action="Export"
              name={root === "" ? namespace : `${namespace}-${toFileName(root)}`}
              open={(control) => exportKeys(connection, { prefix: root || undefined }, control)}
            >
              <KeyCount connection={connection} prefix={root} />
              {root && [" with the prefix ", <KeyText text={root} />]}, at one revision
            </Export>
          )}
        </Filter>
        <AllowedPrefixes limits={limits} root={root} onType={setTyped} />
        {prefix === "" ? null : (
          <Records
            connection={connection}
            route={route}
            roots={roots}
            text={prefix}
            reloads={writes}
          />
        )}
        {prefix === "" ? null : (
          <Search key={prefix} connection={connection} route={route} roots={roots} text={prefix} />
        )}
        <Browser
          key={JSON.stringify([root, delimiter])}
          connection={connection}
          root={root}
          isSearch={prefix !== ""}
          delimiter={delimiter}
          selected={key}
          onSelect={select}
          onChanges={receive}
          onReload={reloadValue}
        />
        <Feed route={route} changes={changes} />
      </section>
      {isCreating ? (
        <NewKey
          namespace={namespace}
          content={created}
          onChange={keepNew}
          onSaved={(name) => {
            keepNew(null);
            select(name);
          }}
          onCancel={() => {
            keepNew(null);
            setShowingNew(false);
          }}
        />
      ) : key === null ? null : (
        <Value
          key={key}
          namespace={namespace}
          name={key}
          change={change?.key === key ? change : null}
          isListed={key.startsWith(root)}
          reloads={reloads}
          onWritten={() => setWrites((last) => last + 1)}
          onClose={() => select(null)}
          onCopy={(draft) => {
            if (!mayDiscard(created)) return;
            keepNew(null);
            create({ name: key, draft });
          }}
        />
      )}
    </main>
  );
}

/** Shortens a prefix, and replaces the characters that file systems may refuse. */
const toFileName = (prefix: string): string =>
  prefix.slice(0, 60).replaceAll(/[^\p{L}\d@.-]+/gu, "_");

function KeyCount({ connection, prefix }: { connection: Connection; prefix: string }): VNode {
  const { data } = useLoad((signal) => countKeys(connection, prefix, signal), [prefix]);
  return <strong>{data === null ? "all keys" : formatTotal(data)}</strong>;
}

/**
 * Keeps the search field and the URL in step. Returns the prefix once the user has stopped typing, and the text of the
 * field with its setter.
 */
function usePrefix(route: KeysRoute): [string, string, (typed: string) => void] {
  const { navigate } = useApp();
  const [typed, setTyped] = useState(route.prefix);
  const prefix = useSettled(typed, 250);
  /** The prefix that is in the URL already. */
  const shared = useRef(route.prefix);
  useEffect(() => {
    if (prefix === shared.current) return;
    shared.current = prefix;
    navigate({ ...route, prefix }, true);
  }, [prefix]);
  useEffect(() => {
    if (route.prefix === shared.current) return;
    shared.current = route.prefix;
    setTyped(route.prefix);
  }, [route.prefix]);
  return [prefix, typed, setTyped];
}

/** Moves the focus to the value or the tree if the selection has removed the focused element. */
function useFocusRecovery(key: string | null, isCreating: boolean): void {
  const isFirst = useRef(true);
  useEffect(() => {
    // The element with the focus may have disappeared, such as the button that closes a key.
    const isLost = !isFirst.current && document.activeElement === document.body;
    isFirst.current = false;
    if (!isLost) return;
    if (key === null) focusTree();
    else document.querySelector<HTMLElement>("#key-name")?.focus();
  }, [key, isCreating]);
}

const focusTree = (): void =>
  document.querySelector<HTMLElement>('[role="treeitem"][tabindex="0"]')?.focus();

interface FilterProps {
  readonly typed: string;
  readonly delimiter: string;
  /** The prefixes to which the token is limited. */
  readonly limits: readonly string[];
  readonly onType: (typed: string) => void;
  readonly onDelimiter: (delimiter: string) => void;
  /** Buttons beside the fields. */
  readonly children: ComponentChildren;
}

const Filter = ({
  typed,
  delimiter,
  limits,
  onType,
  onDelimiter,
  children,
}: FilterProps): VNode => (
  <div class="row">
    <label class="grow find">
      <span class="hidden">Search by key prefix</span>
      <input
        type="search"
        placeholder={limits[0] ?? "Prefix, unique value"}
        value={typed}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        onInput={(event) => onType(event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key !== "ArrowDown") return;
          event.preventDefault();
          focusTree();
        }}
      />
    </label>
    <label class="row hint">
      Folder separator
      <input
        class="short"
        value={delimiter}
        maxLength={8}
        spellcheck={false}
        onChange={(event) => {
          const next = event.currentTarget.value || "/";
          onDelimiter(next);
          writeSetting(() => localStorage, "delimiter", next);
        }}
      />
    </label>
    {children}
  </div>
);

interface AllowedPrefixesProps extends Pick<FilterProps, "limits" | "onType"> {
  readonly root: string;
}

/** Lets the user choose among the prefixes of a token that has several. */
const AllowedPrefixes = ({ limits, root, onType }: AllowedPrefixesProps): VNode | null =>
  limits.length < 2 ? null : (
    <div class="actions start" role="group" aria-label="Keys that your token allows">
      {limits.map((each) => (
        <button
          key={each}
          type="button"
          aria-pressed={root.startsWith(each)}
          onClick={() => onType(each)}
        >
          <KeyText text={each} />
        </button>
      ))}
    </div>
  );
