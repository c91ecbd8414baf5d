/**
 * Tells from the statuses of replicas whether a namespace has a group (docs/internals/edge-rules.md, B5 and B6).
 *
 * One replica that knows a group, or did until it was removed, proves that the group exists. Only the statuses of all
 * members show that there is none. A majority alone may include a replica that has lost its storage, so the caller then
 * needs the registry to agree.
 *
 * The referral of an object that was never a member proves no group, since a creation stores referrals first. But the voters
 * in it must report that they know none, as the members must.
 */
import { systemNamespace } from "../../protocol/limits.ts";
import type { StatusResult } from "../../protocol/management.ts";
import { isWithoutGroup } from "../../protocol/signposts.ts";
import type { Member } from "../../raft/types.ts";

export type Verdict =
  | "exists"
  /** All members know no group. */
  | "allEmpty"
  /** A majority knows no group, and the others have not responded. */
  | "majorityEmpty"
  /** Too few members have responded. */
  | "unknown";

export class Survey {
  readonly #bootstrapReplicaId: string;
  readonly #isRegistry: boolean;
  /** The replicas that know no group. */
  readonly #empty = new Set<string>();
  /** The voters in the referral of each of these replicas that has one. */
  readonly #referrals = new Map<string, readonly Member[]>();
  #hasGroup = false;
  /** True if a replica has reported that a smaller group may exist without it. Such a group has replica 1. */
  #isFenced = false;

  constructor({
    namespace,
    bootstrapReplicaId,
  }: {
    readonly namespace: string;
    readonly bootstrapReplicaId: string;
  }) {
    this.#isRegistry = namespace === systemNamespace;
    this.#bootstrapReplicaId = bootstrapReplicaId;
  }

  /** @param status null if the replica has not responded. */
  add(id: string, status: StatusResult | null): void {
    if (status === null) return;
    if (!isWithoutGroup(status)) {
      this.#empty.delete(id);
      this.#hasGroup = true;
      return;
    }
    this.#empty.add(id);
    if (status.type === "uninitialised") this.#isFenced ||= status.isFenced === true;
    else this.#referrals.set(id, status.members);
  }

  /** To be called when the group may have been created, so that no replica counts as empty any more. */
  restart(): void {
    this.#empty.clear();
  }

  /** True if a replica has reported that it knows no group. */
  isEmpty(id: string): boolean {
    return this.#empty.has(id);
  }

  verdict(members: readonly Pick<Member, "id">[]): Verdict {
    const referred = [...this.#referrals.values()].map((voters) => this.#emptyShareOf(voters));
    // Nothing confirms a majority for the registry, and it stores no referral before it exists.
    const isProof = (share: number): boolean => (this.#isRegistry ? share < 1 : share <= 0.5);
    if (this.#hasGroup || referred.some(isProof)) return "exists";
    if (this.#isFenced && !this.isEmpty(this.#bootstrapReplicaId)) return "unknown";
    const share = Math.min(this.#emptyShareOf(members), ...referred);
    if (share === 1) return "allEmpty";
    return share > 0.5 ? "majorityEmpty" : "unknown";
  }

  #emptyShareOf(members: readonly Pick<Member, "id">[]): number {
    return members.filter(({ id }) => this.isEmpty(id)).length / members.length;
  }

  /** True if at least a majority knows no group. */
  isProbablyMissing(members: readonly Pick<Member, "id">[]): boolean {
    const verdict = this.verdict(members);
    return verdict === "allEmpty" || verdict === "majorityEmpty";
  }
}
