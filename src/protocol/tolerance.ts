/**
 * Returns how many more replicas can fail before writes fail: 0 if a group survives no further failure, and a negative
 * number if it has no majority.
 *
 * @param working the voters that respond. By default, all do.
 */
export const countSpareReplicas = (voters: number, working = voters): number =>
  working - (Math.floor(voters / 2) + 1);
