import type { Connection } from "../../client/connection.ts";
import type { ClusterStatus } from "../../protocol/cluster-status.ts";
import type { Faults, Transition } from "../model/replicas.ts";
import { readJson, sendForJson } from "./read.ts";

/** @param timeoutMs the time after which a replica counts as unreachable, at most 1 s. */
export const loadCluster = (
  connection: Connection,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<ClusterStatus> => readJson(connection, "/cluster", signal, { timeout: timeoutMs });

/** Returns the members that have no vote yet, or are about to lose it, by id. */
export async function loadTransitions(
  connection: Connection,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Transition>> {
  const { members } = await readJson<{
    readonly members: readonly { readonly id: string; readonly role: "voter" | Transition }[];
  }>(connection, "/cluster/members", signal);
  return new Map(
    members.flatMap(({ id, role }) => (role === "voter" ? [] : [[id, role] as const])),
  );
}

export interface MemberChange {
  readonly id: string;
  /** False if the change continues in the background. */
  readonly done: boolean;
}

const post = <T>(connection: Connection, path: string, body: object): Promise<T> =>
  sendForJson(connection, { method: "POST", path, body: JSON.stringify(body), isWrite: true });

export const moveLeader = (connection: Connection, replica: string): Promise<void> =>
  post(connection, "/cluster/leader", { replica });

/** @param replaces the replica whose place the new one takes; null for an additional one. */
export const addMember = (
  connection: Connection,
  region: string,
  replaces: string | null,
): Promise<MemberChange> => post(connection, "/cluster/members", { region, replaces });

export function removeMember(connection: Connection, id: string): Promise<MemberChange> {
  const path = `/cluster/members/${encodeURIComponent(id)}`;
  return sendForJson(connection, { method: "DELETE", path, isWrite: true });
}

/** The fault injection of `npm start`. */
export class LocalCluster {
  readonly #url: string;

  /** @param url the URL of the store. */
  constructor(url: string) {
    this.#url = `${url}/_local`;
  }

  /** Returns null if the store is not a local cluster. */
  async readFaults(): Promise<Faults | null> {
    const response = await fetch(this.#url);
    if (!response.ok) return null;
    const faults = (await response.json()) as Partial<Faults>;
    const isLocal = Array.isArray(faults.killed) && Array.isArray(faults.paused);
    return isLocal ? (faults as Faults) : null;
  }

  change(id: string, action: "kill" | "restart" | "pause" | "slow" | "resume"): Promise<Faults> {
    return this.#post(`/replicas/${encodeURIComponent(id)}/${action}`);
  }

  partition(groups: readonly (readonly string[])[]): Promise<Faults> {
    return this.#post("/partition", { groups });
  }

  heal(): Promise<Faults> {
    return this.#post("/heal");
  }

  async #post(path: string, body?: object): Promise<Faults> {
    const init = body === undefined ? {} : { body: JSON.stringify(body) };
    const response = await fetch(this.#url + path, { method: "POST", ...init });
    const result = (await response.json()) as Faults & { readonly detail?: string };
    if (!response.ok) throw new Error(result.detail);
    return result;
  }
}
