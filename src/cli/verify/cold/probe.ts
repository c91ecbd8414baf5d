import type { QuorumKV } from "../../../client/quorumkv.ts";
import { exitCodes, Failure } from "../../failure.ts";

/** Writes a new value to one key each time, and checks that a read returns the last one. */
export class Probe {
  readonly #kv: QuorumKV;
  readonly #signal: AbortSignal;
  #value = "";

  constructor(kv: QuorumKV, signal: AbortSignal) {
    this.#kv = kv;
    this.#signal = signal;
  }

  async write(): Promise<void> {
    // A write is not aborted: it could arrive after the deletion of the namespace, and create it again.
    this.#signal.throwIfAborted();
    this.#value = crypto.randomUUID();
    await this.#kv.put("cold", this.#value);
  }

  async read(): Promise<void> {
    if ((await this.#kv.get("cold", { signal: this.#signal })) === this.#value) return;
    const message = "NOT linearizable: a read did not return the last acknowledged write";
    throw new Failure("violation", exitCodes.failed, message);
  }
}
