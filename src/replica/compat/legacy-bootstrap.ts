/*
 * Creates a group without a bootstrap record, as releases up to 0.3 do: at a call of `/found`, or at the first write.
 * Only replica 1 may do so, and only after it has asked the other replicas whether the group exists.
 */

import type { BootstrapResult, LegacyBootstrapRequest } from "../../protocol/management.ts";
import type { Member } from "../../raft/types.ts";
import { type MembershipState, WithoutGroup } from "../membership-state.ts";
import { bootstrapReplicaId } from "../object/identity.ts";

export interface LegacyBootstrapPorts {
  readonly id: string;
  /** The members in the settings, with which a first write creates the group. */
  readonly defaultMembers: readonly Member[];
  readonly state: () => MembershipState;
  /** Joins a new group with these members, and campaigns. */
  readonly createGroup: (members: readonly Member[]) => void;
}

export class LegacyBootstrap {
  readonly #ports: LegacyBootstrapPorts;
  #plannedMembers: readonly Member[];

  constructor(ports: LegacyBootstrapPorts) {
    this.#ports = ports;
    this.#plannedMembers = ports.defaultMembers;
  }

  /** The members of the group that this replica would create. The search for the group creates their objects. */
  get plannedMembers(): readonly Member[] {
    return this.#plannedMembers;
  }

  /** Handles `/found`: creates the group, unless it exists. */
  async handleRequest({ members }: LegacyBootstrapRequest): Promise<BootstrapResult> {
    const { id, state } = this.#ports;
    if (id !== bootstrapReplicaId) return { type: "unavailable" };
    const before = state();
    if (!(before instanceof WithoutGroup)) return { type: "exists" };
    this.#plannedMembers = members;
    const found = await before.missing.searchGroupAmong(members);
    // Another request may have created the group meanwhile.
    if (found === "exists" || state() !== before) return { type: "exists" };
    if (found === "unknown" || before.mayHaveGroup) return { type: "unavailable" };
    this.#create(members);
    return { type: "founded" };
  }

  /** Creates the group for a write, whose search has found none. Returns the membership state afterwards. */
  createForWrite(): MembershipState {
    this.#create(this.#ports.defaultMembers);
    return this.#ports.state();
  }

  #create(members: readonly Member[]): void {
    const { id, state, createGroup } = this.#ports;
    const before = state();
    // The replica may have joined its group meanwhile, or may do so once the leader contacts it.
    if (before instanceof WithoutGroup && id === bootstrapReplicaId && !before.mayHaveGroup)
      createGroup(members);
  }
}
