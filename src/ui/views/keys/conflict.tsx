import type { VNode } from "preact";
import type { Connection } from "../../../client/connection.ts";
import { describeValue } from "../../model/diff.ts";
import type { NewValue, StoredValue } from "../../model/value.ts";
import { Diff } from "../../parts/diff.tsx";
import { saveFile } from "../../parts/files.ts";
import { scrollToNew } from "../../parts/focus.ts";
import { DownloadButton, fileNameOf } from "./download.tsx";

export interface RefusedSave {
  /** The revision that the user's value was to replace. */
  readonly base: number;
  readonly mine: NewValue;
  /** The value that another client has written; null if the key was deleted. */
  readonly stored: StoredValue | null;
}

interface ConflictProps extends RefusedSave {
  readonly connection: Connection;
  readonly name: string;
  /** Saves the draft in place of the stored value. */
  readonly onReplace: () => void;
  readonly onDiscard: () => void;
  /** Continues with the draft, which then replaces the stored value when it is saved. */
  readonly onMerge: () => void;
}

/** Shows both values after a save that has changed nothing, and lets the user decide. */
export function Conflict(props: ConflictProps): VNode {
  const { connection, name, base, mine, stored, onReplace, onDiscard, onMerge } = props;
  return (
    <section class="notice warning conflict" role="alert" ref={scrollToNew}>
      <h3>Not saved: {describeCause(base === 0, stored)}</h3>
      {stored === null ? null : (
        <>
          <p>
            Revision {stored.revision} is stored now
            {base === 0 ? "" : `, and your change is based on revision ${base}`}. Lines with − are
            stored, lines with + are yours.
          </p>
          <Diff before={stored} after={mine} />
          <div class="actions">
            <DownloadButton connection={connection} name={name} label="Download the stored value" />
            <button
              type="button"
              onClick={() => saveFile(new Blob([mine.bytes]), fileNameOf(name), mine.contentType)}
            >
              Download mine
            </button>
          </div>
        </>
      )}
      <div class="actions">
        <button type="button" onClick={onDiscard}>
          {stored === null ? "Discard my change" : "Keep the stored value"}
        </button>
        <button type="button" onClick={onMerge}>
          Continue editing mine
        </button>
        <button type="button" class="dangerous" onClick={onReplace}>
          {stored === null ? "Create the key again" : "Replace it with mine"}
        </button>
      </div>
    </section>
  );
}

/** Keeps the other client's value in view while the user continues after a conflict. */
export const Merged = ({ stored }: { readonly stored: StoredValue }): VNode => (
  <section class="field merged" ref={scrollToNew}>
    <span>Stored as revision {stored.revision}, which your value replaces</span>
    <pre tabIndex={0}>{describeValue(stored)}</pre>
  </section>
);

function describeCause(wasNew: boolean, stored: StoredValue | null): string {
  if (stored === null) return "the key was deleted";
  return wasNew ? "the key has a value already" : "the value has changed since you loaded it";
}
