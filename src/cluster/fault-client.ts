/**
 * Injects faults into a local store. A fault applies to the replica of that id in every namespace, and logs a warning
 * for each namespace in use that has no such member. The ids are "1", "2", "3" …, but differ in a namespace with its own regions.
 * `kill`, `restart`, `pause`, `slow` and `resume` also take "batchers", for all batchers.
 */
export interface FaultMethods {
  /** Discards the replica's memory but not its storage. It is unreachable until restarted. */
  kill(id: string): Promise<void>;
  /** Makes a killed replica reachable again. Also ends `pause` and `slow`. */
  restart(id: string): Promise<void>;
  /** Suspends the replica with its memory, as SIGSTOP does to a process, until resumed. */
  pause(id: string): Promise<void>;
  /** Delays each call to the replica by `ms`, by default 700, until resumed. Its own calls, such as heartbeats, stay fast. */
  slow(id: string, ms?: number): Promise<void>;
  /** Lets a paused or slow replica continue at full speed. */
  resume(id: string): Promise<void>;
  /** Lets replicas reach each other only within their group. Clients still reach all replicas. */
  partition(groups: readonly (readonly string[])[]): Promise<void>;
  /** Ends a partition, so that all replicas reach each other. */
  heal(): Promise<void>;
}

/** Sends a request to a path below `/_local`. Rejects unless the store has carried it out. */
type SendFault = (
  path: string,
  body?: object,
) => Promise<{ readonly warnings?: readonly string[] }>;

/** The client of the routes in worker/control.ts. */
export class FaultClient implements FaultMethods {
  readonly #send: (path: string, body?: object) => Promise<void>;

  constructor(send: SendFault) {
    this.#send = async (path, body) => {
      const { warnings = [] } = await send(path, body);
      for (const warning of warnings) console.warn(`quorumkv: ${warning}`);
    };
  }

  kill(id: string): Promise<void> {
    return this.#act(id, "kill");
  }

  restart(id: string): Promise<void> {
    return this.#act(id, "restart");
  }

  pause(id: string): Promise<void> {
    return this.#act(id, "pause");
  }

  slow(id: string, ms?: number): Promise<void> {
    return this.#act(id, ms === undefined ? "slow" : `slow?ms=${encodeURIComponent(ms)}`);
  }

  resume(id: string): Promise<void> {
    return this.#act(id, "resume");
  }

  async partition(groups: readonly (readonly string[])[]): Promise<void> {
    await this.#send("partition", { groups });
  }

  async heal(): Promise<void> {
    await this.#send("heal");
  }

  async #act(id: string, action: string): Promise<void> {
    await this.#send(`replicas/${encodeURIComponent(id)}/${action}`);
  }
}
