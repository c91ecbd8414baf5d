/**
 * Lets edges wait at this replica for the results of writes. The leader executes the writes, but this replica
 * may be nearer to the client and apply them earlier (docs/internals/raft-rules.md, C7).
 *
 * An early result is returned only once its write is applied here. Null says nothing about the write: the edge
 * then relies on the response of the leader.
 */
import { type Command, isClientCommand } from "../../kv/command.ts";
import type { DedupWindow } from "../../kv/dedup/dedup-window.ts";
import type { CommandResult } from "../../kv/result.ts";

export class EarlyResultWait {
  readonly #dedupWindow: DedupWindow;
  readonly #waiting = new Map<string, (result: CommandResult | null) => void>();

  constructor(dedupWindow: DedupWindow) {
    this.#dedupWindow = dedupWindow;
  }

  /**
   * Resolves to the result of a write as soon as it is applied here; to null after `timeoutMs`, and if
   * the write was applied earlier: a restore that this replica has not applied yet may have removed it since.
   */
  wait(requestId: string, timeoutMs: number): Promise<CommandResult | null> {
    if (this.#dedupWindow.find(requestId) !== null) return Promise.resolve(null);
    return new Promise((resolve) => {
      const end = (result: CommandResult | null): void => {
        clearTimeout(timer);
        this.#waiting.delete(requestId);
        resolve(result);
      };
      const timer = setTimeout(() => end(null), timeoutMs);
      // A retry for the same write replaces the earlier wait, whose edge has given up.
      this.#waiting.get(requestId)?.(null);
      this.#waiting.set(requestId, end);
    });
  }

  /** True if an edge waits for the result of one of these commands. */
  awaitsAny(commands: readonly Command[]): boolean {
    if (this.#waiting.size === 0) return false;
    return commands.some((each) => isClientCommand(each) && this.#waiting.has(each.requestId));
  }

  /** @param results the results of the clients' commands, in their order. */
  onApplied(commands: readonly Command[], results: readonly CommandResult[]): void {
    if (this.#waiting.size === 0) return;
    for (const [i, { requestId }] of commands.filter(isClientCommand).entries())
      this.#waiting.get(requestId)?.(results[i]!);
  }

  /** Ends all waits, since no more entries will be applied. */
  close(): void {
    for (const end of this.#waiting.values()) end(null);
  }
}
