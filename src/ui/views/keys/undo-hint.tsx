import type { VNode } from "preact";
import { readHistory } from "../../../admin/facts.ts";
import type { Connection } from "../../../client/connection.ts";
import { formatSeconds } from "../../model/format.ts";
import { useLoad } from "../../parts/hooks.ts";

/** Says whether a deletion of keys can be undone. */
export function UndoHint({ connection }: { readonly connection: Connection }): VNode {
  const { data } = useLoad((signal) => readHistory(connection, signal), [connection]);
  if (data === null) return <>Without a history, only a backup can undo the deletion.</>;
  return data.keep === null ? (
    <>This namespace keeps no history, so only a backup can undo the deletion.</>
  ) : (
    <>Deleted keys can be restored from the history for {formatSeconds(data.keep)}.</>
  );
}
