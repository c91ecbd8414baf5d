/** Exports what a damaged replica can still read (docs/internals/raft-rules.md, J6). */
import type { Context } from "hono";
import { allKeys, type KeyRange } from "../../kv/key-range.ts";
import type { ViewPageResult } from "../../protocol/client.ts";
import { salvageView } from "../../protocol/salvage.ts";
import { anyRegion } from "../../protocol/settings.ts";
import { openGroup } from "../access/group-access.ts";
import { damageIn, fetchVerifiedMembers } from "../cluster/damaged-replicas.ts";
import { Deadline } from "../deadline.ts";
import type { EdgeEnv } from "../env.ts";
import type { ReplicaGroupClient } from "../group/calls/client.ts";
import { invalidValue } from "../request/invalid-value.ts";
import { formatLines, readPage, streamView, toLine, type View } from "../response/ndjson.ts";
import type { NamespaceTarget } from "../target.ts";
import { describeExportHeader, exportLineFormat } from "./format.ts";

export async function streamSalvage(
  c: Context<EdgeEnv>,
  { namespace, timeoutMs }: NamespaceTarget,
  id: string,
): Promise<Response> {
  const group = openGroup(c, namespace, { type: "export" }, null);
  const members = await fetchVerifiedMembers(group, new Deadline(timeoutMs));
  const damaged = members.filter(({ status }) => damageIn(status) !== undefined);
  const status = damaged.find(({ member }) => member.id === id)?.status;
  if (status === undefined) {
    const ids = damaged.map(({ member }) => member.id).join(", ") || "none reports damage";
    throw invalidValue("bad_parameter", "salvage", id, `the id of a damaged replica (${ids})`);
  }
  const replica = { replica: id, region: anyRegion, role: "none", term: 0, epoch: 0 } as const;
  const view = { id: salvageView, revision: 0, replica };
  return streamView(c, group, view, streamLines(group, view, damageIn(status)!));
}

async function* streamLines(
  group: ReplicaGroupClient,
  view: View,
  damage: string,
): AsyncGenerator<string, void> {
  let count = 0;
  let salvage: object = {};
  for (let rest: KeyRange | null = allKeys; rest !== null;) {
    const page: ViewPageResult = await readPage(group, view, rest, true);
    if (page.type === "noView" || page.salvage === undefined)
      throw new Error("the replica has restarted, or runs release 0.8");
    ({ salvage } = page);
    if (rest === allKeys)
      yield toLine({
        ...describeExportHeader(group.namespace)(page.salvage.revision),
        partial: true,
      });
    yield* formatLines(group, view, page.items, exportLineFormat);
    count += page.items.length;
    rest = page.rest;
  }
  yield toLine({ done: false, count, damage, ...salvage });
}
