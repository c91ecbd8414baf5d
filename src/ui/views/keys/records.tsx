import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Connection } from "../../../client/connection.ts";
import { formatRoute, type KeysRoute } from "../../model/route.ts";
import { useLoad } from "../../parts/hooks.ts";
import { KeyText } from "../../parts/text.tsx";
import { discoverCollections, loadCollections } from "../../store/collections.ts";
import { findRecords } from "../../store/records.ts";

interface RecordsProps {
  readonly connection: Connection;
  readonly route: KeysRoute;
  /** The prefixes that the token can read. */
  readonly roots: readonly string[];
  readonly text: string;
  /** The records are looked up again when this number changes. */
  readonly reloads: number;
}

/** Shows the records to which a unique index leads from a text. */
export function Records({ connection, route, roots, text, reloads }: RecordsProps): VNode {
  const [isPartial, setPartial] = useState(false);
  const { data: collections } = useLoad(
    async (signal) => {
      const names = await discoverCollections(connection, roots, signal, () => setPartial(true));
      return loadCollections(connection, names, signal);
    },
    [connection],
  );
  const { data } = useLoad(
    async (signal) => ({
      text,
      records: await findRecords(connection, collections ?? [], text, signal),
    }),
    [collections, text, reloads],
  );
  const records = data?.text === text ? data.records : [];
  const incomplete = (collections ?? []).flatMap(({ name, indexes }) =>
    [...indexes].flatMap(([index, isComplete]) =>
      isComplete || !index.startsWith("unique/") ? [] : `${name}:${index}`,
    ),
  );
  return (
    <>
      {records.map(({ key, index, fields }) => (
        <div class={`record notice ${fields.length === 0 ? "warning" : ""}`} role="status">
          <a href={formatRoute({ ...route, key })}>
            <KeyText text={key} />
          </a>
          <p class="hint">
            The index <KeyText text={index} /> points to this record
            {fields.length === 0 ? (
              ", but no field has this value. The index entry may be stale."
            ) : (
              <>
                , which has this value in <KeyText text={fields.join(", ")} />.
              </>
            )}
          </p>
        </div>
      ))}
      {isPartial && records.length === 0 ? (
        <p class="hint">
          The search for a unique value was partial: it covers the collections in 20 folders.
        </p>
      ) : null}
      {incomplete.length === 0 || records.length > 0 ? null : (
        <p class="hint warning">
          A search by value can miss records in an incomplete index:{" "}
          <KeyText text={incomplete.join(", ")} />.
        </p>
      )}
    </>
  );
}
