import type { VNode } from "preact";
import { KeyText } from "../../parts/text.tsx";

interface KeyListProps {
  readonly names: readonly string[];
  /** The number of all keys, of which `names` has the first. */
  readonly total: number;
  /** A text for each name. */
  readonly notes?: readonly string[];
}

export const KeyList = ({ names, total, notes }: KeyListProps): VNode => (
  <ul>
    {names.map((key, i) => (
      <li key={key}>
        <KeyText text={key} />
        {notes && `: ${notes[i]}`}
      </li>
    ))}
    {total > names.length ? <li>…</li> : null}
  </ul>
);
