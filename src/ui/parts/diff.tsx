import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { type Compared, compareValues } from "../model/diff.ts";
import { formatCount } from "../model/format.ts";

interface DiffProps {
  readonly before: Compared;
  readonly after: Compared;
}

const marks = { same: " ", removed: "−", added: "+" } as const;

/** Says whether two values differ, and shows the lines that do. */
export function Diff({ before, after }: DiffProps): VNode {
  const { lines, note } = useMemo(() => compareValues(before, after), [before, after]);
  return (
    <>
      {lines.length === 0 ? null : (
        <pre class="diff" tabIndex={0}>
          {lines.map((line) =>
            line.type === "skipped" ? (
              <span class="skipped">{`⋯ ${formatCount(line.count, "equal line")}\n`}</span>
            ) : (
              <span class={line.type}>{`${marks[line.type]} ${line.text}\n`}</span>
            ),
          )}
        </pre>
      )}
      <p class="hint">{note}</p>
    </>
  );
}
