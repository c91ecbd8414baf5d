import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { isFull, type NamespaceStatus } from "../../protocol/store-status.ts";
import { formatBytes, formatDate, formatNumber, formatRate } from "../model/format.ts";
import { columns, type Order, sortRows } from "../model/namespaces.ts";
import { formatRoute, keysOf } from "../model/route.ts";
import { verdictOf } from "../model/verdict.ts";

/** The rows that are rendered at first, and with each click. Search and sorting cover all rows. */
const pageRows = 200;

interface TableProps {
  readonly rows: readonly NamespaceStatus[];
  /** Null if the user cannot delete namespaces at present. */
  readonly onDelete: ((name: string) => void) | null;
}

/** Shows a row for each namespace, at first with those that need attention on top. */
export function NamespaceTable({ rows, onDelete }: TableProps): VNode {
  const [order, setOrder] = useState<Order>({ column: "Health", isDescending: true });
  const [limit, setLimit] = useState(pageRows);
  const sorted = useMemo(() => sortRows(rows, order), [rows, order]);
  return (
    <div class="panel namespaces">
      <table aria-label="Namespaces">
        <thead>
          <tr>
            {columns.map((column) => {
              const isSorted = column === order.column;
              const direction = order.isDescending ? "descending" : "ascending";
              const isDescending = isSorted ? !order.isDescending : column !== "Name";
              return (
                <th scope="col" aria-sort={isSorted ? direction : undefined}>
                  <button
                    type="button"
                    class="quiet"
                    onClick={() => setOrder({ column, isDescending })}
                  >
                    {column}
                  </button>
                </th>
              );
            })}
            <td />
          </tr>
        </thead>
        <tbody>
          {sorted.slice(0, limit).map((row) => (
            <Row key={row.name} row={row} onDelete={onDelete} />
          ))}
        </tbody>
      </table>
      {rows.length > limit ? (
        <button type="button" onClick={() => setLimit(limit + pageRows)}>
          Show more
        </button>
      ) : null}
    </div>
  );
}

const cell = (value: number | null, format: (value: number) => string): VNode => (
  <td>{value === null ? "–" : format(value)}</td>
);

function Row({
  row,
  onDelete,
}: Pick<TableProps, "onDelete"> & { readonly row: NamespaceStatus }): VNode {
  const { name, attention } = row;
  const reason = attention[0]?.reason;
  const { level, label } = verdictOf(reason, isFull(row));
  return (
    <tr>
      <th scope="row">
        <a class="main-link" href={formatRoute(keysOf(name))}>
          {name}
        </a>
      </th>
      <td>
        <a
          class={`health ${level}`}
          href={formatRoute({
            page: reason === "old_backup" ? "backups" : "replicas",
            namespace: name,
          })}
          title={attention.map(({ detail }) => detail.replaceAll("`", "")).join("\n")}
        >
          {level === "good" && row.asleep && !row.requests_per_second ? `${label}, asleep` : label}
        </a>
      </td>
      {cell(row.keys, (keys) => formatNumber(keys) + (row.keys_complete ? "" : "+"))}
      {cell(row.bytes, formatBytes)}
      {cell(row.requests_per_second, formatRate)}
      <td>
        {row.replicas.map(({ region, region_uncertain, reachable, lagging }) => (
          <span class={reachable && !lagging ? "badge" : "badge down"}>
            {region}
            {region_uncertain ? " (uncertain)" : ""}
            {lagging ? " (lags)" : reachable ? "" : " (down)"}
          </span>
        ))}
      </td>
      {cell(row.created, (seconds) => formatDate(seconds * 1000))}
      <td>
        <a href={formatRoute({ page: "usage", namespace: name })} aria-label={`Usage of ${name}`}>
          Usage
        </a>
        {onDelete && (
          <button
            type="button"
            class="quiet dangerous"
            aria-label={`Delete ${name}`}
            onClick={() => onDelete(name)}
          >
            Delete
          </button>
        )}
      </td>
    </tr>
  );
}
