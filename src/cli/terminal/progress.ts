import type { Output } from "../io.ts";

const intervalMs = 100;

export const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(1)} MB`;

/** Shows the progress of a long action in the last line of a terminal. */
export class Progress {
  readonly #output: Output;
  readonly #total: number | null;
  readonly #format: (amount: number) => string;
  #done = 0;
  #shownMs = 0;

  /**
   * @param total the whole amount; null if it is unknown.
   * @param format describes an amount; by default, one in bytes.
   */
  constructor(output: Output, total: number | null = null, format = megabytes) {
    this.#output = output;
    this.#total = total;
    this.#format = format;
  }

  add(amount: number): Promise<void> {
    return this.set(this.#done + amount);
  }

  async set(done: number): Promise<void> {
    this.#done = done;
    if (!this.#output.isTerminal || performance.now() - this.#shownMs < intervalMs) return;
    const total = this.#total === null ? "" : ` of ${this.#format(this.#total)}`;
    await this.show(`${this.#format(this.#done)}${total}`);
  }

  /** Replaces the line, for progress that is no amount. */
  async show(text: string): Promise<void> {
    if (!this.#output.isTerminal) return;
    this.#shownMs = performance.now();
    await this.#output.write(`\r\u001b[K${text}`);
  }

  /** Removes the line. */
  async end(): Promise<void> {
    if (this.#shownMs > 0) await this.#output.write("\r\u001b[K");
  }
}

/** Shows a progress while an action runs. The action gets a function that sets the amount. */
export const withProgress = <Result>(
  progress: Progress,
  run: (onProgress: (done: number) => Promise<void>) => Promise<Result>,
): Promise<Result> => run((done) => progress.set(done)).finally(() => progress.end());
