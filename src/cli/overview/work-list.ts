import type { Context } from "../context.ts";
import { Progress } from "../terminal/progress.ts";
import { formatNamespaces } from "./read-status.ts";

/** After so many outages in a row, the cause is probably not in the namespaces, and each further one would wait in vain. */
const maxOutagesInARow = 20;

/** The namespaces that a command works on, several at a time. It goes on after a failure, and shows the progress. */
export class WorkList<Item> {
  readonly #context: Context;
  readonly #waiting: Iterator<Item, undefined>;
  readonly #progress: Progress;
  #outagesInARow = 0;
  #isStopped = false;
  /** The number of items without a result. */
  left: number;

  constructor(context: Context, items: readonly Item[]) {
    this.#context = context;
    this.#waiting = items.values();
    this.#progress = new Progress(
      context.io.stderr,
      null,
      (done) => `${done} of ${formatNamespaces(items.length)}`,
    );
    this.left = items.length;
  }

  /** Returns the next item; undefined at the end, or if the work has stopped. */
  take(): Item | undefined {
    return this.#isStopped ? undefined : this.#waiting.next().value;
  }

  /** Shows the progress within an item that takes long. */
  show(text: string): Promise<void> {
    return this.#progress.show(`${this.left} left; ${text}`);
  }

  /**
   * Records the result of an item.
   *
   * @param line is printed at once, so that an interrupted run has shown its results.
   * @param isOutage true for a failure that may be one of the whole store.
   */
  async finish(line: string | object | null, isOutage = false): Promise<void> {
    this.left--;
    this.#outagesInARow = isOutage ? this.#outagesInARow + 1 : 0;
    this.#isStopped ||= this.#outagesInARow >= maxOutagesInARow;
    if (line !== null) {
      await this.#progress.end();
      await (typeof line === "string" ? this.#context.print(line) : this.#context.printJson(line));
    }
    await this.#progress.add(1);
  }

  /** Runs `work` for each item, several at once. */
  each(parallel: number, work: (item: Item) => Promise<unknown>): Promise<void> {
    return this.run(parallel, async () => {
      for (let item; (item = this.take()) !== undefined;) await work(item);
    });
  }

  /** Runs `work` several times at once. If one throws, the others finish their present items first. */
  async run(parallel: number, work: () => Promise<void>): Promise<void> {
    const errors: unknown[] = [];
    const stop = (error: unknown): void => {
      this.#isStopped = true;
      errors.push(error);
    };
    await Promise.all(Array.from({ length: parallel }, () => work().catch(stop)));
    await this.#progress.end();
    if (errors.length > 0) throw errors[0];
  }
}
