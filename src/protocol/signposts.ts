/**
 * A _signpost_ is an object with a fixed name and region that is never a member. It stores a referral to the voters of its
 * namespace, for edges that the entry replicas cannot help (docs/internals/replica-rules.md, H7 and H8).
 */
import type { Member } from "../raft/types.ts";
import { jurisdictionOf } from "./limits.ts";
import type { StatusResult } from "./management.ts";
import { jurisdictionHints, signpostPrefix } from "./replica-call.ts";

/** The regions in which Cloudflare creates objects. The main signposts come first. */
const regions = ["enam", "weur", "wnam", "eeur", "apac-se", "apac-ne", "oc"];

/** The ids of all signposts of a namespace. */
export function signpostsOf(namespace: string): readonly string[] {
  const jurisdiction = jurisdictionOf(namespace);
  const hints = jurisdiction === null ? regions : jurisdictionHints[jurisdiction];
  return hints.map((region) => signpostPrefix + region);
}

/** The signposts that each group informs if it needs any. So one of them without a referral shows that there is no such group. */
export const mainSignpostsOf = (namespace: string): readonly string[] =>
  signpostsOf(namespace).slice(0, 2);

/** The main signposts, and those that share the region of one of these voters, and so its outages. */
export const signpostsFor = (namespace: string, voters: readonly Member[]): readonly string[] =>
  signpostsOf(namespace).filter(
    (id) =>
      mainSignpostsOf(namespace).includes(id) ||
      voters.some(({ region }) => id === signpostPrefix + region),
  );

/** True if an object has never been a member, as far as its storage shows. It may have a referral. */
export const isWithoutGroup = (status: StatusResult | null): boolean =>
  status?.type === "uninitialised" || (status?.type === "left" && status.isNoMember === true);
