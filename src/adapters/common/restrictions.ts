/** The options that the methods of adapters refuse, besides those that the client refuses for methods of the same name. */
import {
  conditionName,
  rangeName,
  refuseRestrictions as refuseInGroups,
  type Restrictions,
  restrictions,
} from "../../client/options.ts";

const groups: Restrictions = [
  ...restrictions,
  [/setItem|removeItem|clear/, conditionName],
  [/^list of|clear/, rangeName],
  [/^asKVNamespace/, /^conflicts$/],
];

/**
 * @param names the options that the method has.
 * @throws QuorumKVError for an argument that is meant to restrict the call, and would have no effect.
 */
export const refuseRestrictions = (
  method: string,
  options: unknown,
  names: readonly string[],
): void => refuseInGroups(method, options, names, groups);
