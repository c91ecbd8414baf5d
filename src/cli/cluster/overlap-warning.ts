/** The warning of the commands that let a user choose regions. */
import { canShareRegion, findWeakRegion } from "../../edge/placement/overlap.ts";
import type { Context } from "../context.ts";

/** Warns if one outage can stop the voters with these location hints, although their hints differ. */
export async function warnAboutOverlap(
  context: Context,
  hints: readonly string[],
  remedy: string,
): Promise<void> {
  const region = findWeakRegion(hints);
  if (region === null) return;
  const sharing = [...new Set(hints)].filter((hint) => canShareRegion(hint, region));
  if (sharing.length < 2) return;
  await context.tell(
    `warning: the replicas in ${sharing.join(" and ")} can share a region, so an outage of ${region} can stop all writes: ${remedy}`,
  );
}

export const adviseMove = (namespace: string): string =>
  `\`quorumkv cluster status -n ${namespace}\` shows how to move one`;
