import type { Faults } from "../model/replicas.ts";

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
