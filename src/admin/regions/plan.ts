/** Derives from the members of a namespace what remains to be done to leave a region. So a second run continues the first. */
import { canShareRegion, findWeakRegion } from "../../edge/placement/overlap.ts";
import type { MemberStatus } from "../../protocol/management.ts";

export interface RegionMove {
  readonly from: string;
  /** The regions for new replicas, the preferred one first. */
  readonly to: readonly string[];
}

export type Step =
  | { readonly type: "replace"; readonly id: string; readonly region: string }
  /** A new member in the region would never get its vote. */
  | { readonly type: "cancel"; readonly id: string }
  /** A change that has begun removes this member. */
  | { readonly type: "wait"; readonly id: string };

export interface Plan {
  readonly steps: readonly Step[];
  /** A region whose loss would stop the writes afterwards; null if there is none. */
  readonly weakRegion: string | null;
}

/** Returns the ids of the voters whose replacement is cancelled, because their new replica is in the region to leave. */
export const findDisplaced = (members: readonly MemberStatus[], from: string): readonly string[] =>
  members.flatMap(({ region, role, replaces }) =>
    region === from && role === "learner" && replaces !== null ? [replaces] : [],
  );

/** @param displaced voters that must be replaced in whichever region they are. The members no longer show them after the cancellation. */
export function planMove(
  members: readonly MemberStatus[],
  { from, to }: RegionMove,
  displaced = findDisplaced(members, from),
): Plan {
  const mustGo = ({ id, region }: MemberStatus): boolean =>
    region === from || displaced.includes(id);
  const staying = members.filter((each) => !mustGo(each) && each.role !== "leaving");
  const isReplaced = (id: string): boolean => staying.some(({ replaces }) => replaces === id);
  const regions = staying.filter(({ id }) => !isReplaced(id)).map(({ region }) => region);
  const steps = members.filter(mustGo).map(({ id, role }): Step => {
    if (role === "learner") return { type: "cancel", id };
    if (role === "leaving" || isReplaced(id)) return { type: "wait", id };
    const region = chooseRegion(to, regions);
    regions.push(region);
    return { type: "replace", id, region };
  });
  return {
    steps: steps.toSorted((a, b) => stepOrder.indexOf(a.type) - stepOrder.indexOf(b.type)),
    weakRegion: findWeakRegion(regions),
  };
}

const countIn = (regions: readonly string[], region: string): number =>
  regions.filter((each) => canShareRegion(each, region)).length;

/** Returns the first of the candidates that is used least. */
export const chooseRegion = (candidates: readonly string[], used: readonly string[]): string =>
  candidates.toSorted((a, b) => countIn(used, a) - countIn(used, b))[0]!;

/** A member to cancel may block the replacement of another one. */
const stepOrder: readonly Step["type"][] = ["cancel", "wait", "replace"];
