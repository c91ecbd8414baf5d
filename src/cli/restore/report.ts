import type { Plan } from "../../admin/history/plan.ts";
import type { Counts, Restored } from "../../admin/history/restore.ts";
import type { Stopped } from "../../admin/operation.ts";
import { hasCode } from "../../client/error.ts";
import type { Context } from "../context.ts";
import { describeError, exitCodes, Failure } from "../failure.ts";
import { formatKeys } from "../terminal/format.ts";
import { isCompacted } from "../namespace/history.ts";
import { escapeControls } from "../io.ts";
import { quoteOption } from "../arguments/shell-quote.ts";
import { formatCommand } from "../arguments/url-option.ts";
import { withoutNoChange } from "../connection/store-messages.ts";

/** To the store, this restore is a series of ordinary writes, so it leaves the stored responses valid. */
const retriesWarning =
  "for up to 24 hours, a retry of an undone write with the same idempotency key reports success and changes nothing; to apply such a write again, use a new idempotency key";

const fullAdvice =
  "Do not shorten the history yet: that would delete the values to restore. Stop the writers, and run these commands with the admin permission. " +
  "They save the earlier and the present state in files, delete the whole history to make room, and import the earlier values. " +
  "Unlike a restore, the import deletes no newer keys, and skips keys that had a lease. If it finds no room yet, wait or delete unneeded keys, and continue with the import:";

const fullAdviceWithExclusions =
  "Do not shorten the history yet: that would delete the values to restore. The way out of a full namespace is an import, which cannot leave out keys. " +
  "It deletes no newer keys, but also gives the excluded keys their earlier values: see docs/guides/troubleshooting.md#undo-a-mistake-in-a-full-namespace";

const onlyMissingNote =
  "The import below keeps all existing keys. If some have other values than before, it names them and exits with 4.";

export const countWrites = (counts: Counts): number =>
  counts.create + counts.change + counts.delete;

/** Returns a text like "3 keys (1 created, 2 changed, 0 deleted)". */
const describeWrites = (counts: Counts): string =>
  `${formatKeys(countWrites(counts))} (${counts.create} created, ${counts.change} changed, ${counts.delete} deleted)`;

/** Tells the user what a restore would do or has done, and how to continue or undo it. */
export class Report {
  readonly #context: Context;
  readonly #plan: Plan;
  readonly #ignoreIndexes: boolean;

  constructor(context: Context, plan: Plan, ignoreIndexes: boolean) {
    this.#ignoreIndexes = ignoreIndexes;
    this.#context = context;
    this.#plan = plan;
  }

  /** Names both revisions, so that the user can undo even a restore whose process was killed. */
  async planned(counts: Counts): Promise<void> {
    if (this.#context.json) return;
    const { scope, current } = this.#plan;
    const range =
      scope.prefix === undefined ? "" : ` with the prefix "${escapeControls(scope.prefix)}"`;
    const before = scope.end === undefined ? "" : ` before "${escapeControls(scope.end)}"`;
    const excluded = scope.excluded.map((each) => `"${escapeControls(each)}"`);
    const except =
      excluded.length === 0 ? "" : `, except ${new Intl.ListFormat("en-GB").format(excluded)}`;
    const work =
      countWrites(counts) === 0
        ? "nothing to change"
        : `${counts.create} to create, ${counts.change} to change, ${counts.delete} to delete`;
    await this.#context.tell(
      `keys of the namespace ${this.#context.namespace}${range}${before}${except}, from revision ${current.revision} back to ${scope.revision}: ${work}`,
    );
    if (countWrites(counts) > 0) await this.#context.tell(`warning: ${retriesWarning}`);
  }

  /** Ends a run that writes nothing. */
  async previewed(counts: Counts, isDryRun: boolean): Promise<void> {
    if (this.#context.json) return this.#printSummary(counts, { done: true, dry_run: isDryRun });
    if (countWrites(counts) === 0) return;
    await this.#context.tell(`nothing was changed. To apply this, run: ${this.#restoreCommand}`);
  }

  /** @throws Failure if there were conflicts, unless the restore was to keep existing keys. */
  async finished(counts: Counts): Promise<void> {
    const undo = countWrites(counts) > 0 ? this.#undoCommand : undefined;
    if (this.#context.json) {
      await this.#printSummary(counts, { done: true, undo });
    } else {
      await this.#context.tell(`restored ${describeWrites(counts)}`);
      if (undo !== undefined) await this.#context.tell(`to undo this, run: ${undo}`);
    }
    if (counts.conflict === 0 || this.#plan.scope.onlyMissing) return;
    const message = `did not restore ${formatKeys(counts.conflict)} that changed after the preview. To restore them too, run: ${this.#restoreCommand}`;
    throw new Failure("precondition_failed", exitCodes.conflict, message);
  }

  /** Returns the error for an execution that has stopped early. */
  async stopped({ effect, cause }: Stopped<Restored>, planned: Counts): Promise<Failure> {
    const { counts, uncertain } = effect;
    const { exitCode, message, problem } = describeError(cause);
    const mayHaveWritten = countWrites(counts) + uncertain > 0;
    // The history loses its oldest revisions first, so an undo can still be possible.
    const oldest = isCompacted(cause) ? (cause.revision ?? Number.POSITIVE_INFINITY) : 0;
    const canUndo = mayHaveWritten && oldest <= this.#plan.current.revision;
    const undo = canUndo ? this.#undoCommand : undefined;
    const resume = isCompacted(cause) ? undefined : this.#restoreCommand;
    const isFull = hasCode(cause, "storage_full");
    // The store's advice is to shorten the history, which has the values to restore.
    const reason = isFull ? "the namespace has reached its size limit" : withoutNoChange(message);
    const lines = [
      isCompacted(cause)
        ? `the restore has stopped, and cannot continue: the history no longer has revision ${this.#plan.scope.revision}`
        : `the restore has stopped: ${reason}`,
      mayHaveWritten
        ? `It has restored ${describeWrites(counts)} of ${countWrites(planned)}.`
        : "Nothing was changed.",
    ];
    if (uncertain > 0) {
      lines.push(`The writes of another ${formatKeys(uncertain)} may or may not be applied.`);
    }
    if (resume !== undefined)
      lines.push(`To continue${isFull ? " once the namespace has room" : ""}, run: ${resume}`);
    if (undo !== undefined) lines.push(`To undo it, run: ${undo}`);
    else if (mayHaveWritten && !canUndo)
      lines.push("Without the history, only a backup can undo it.");
    if (isFull) lines.push(...this.#adviceWhenFull());
    if (this.#context.json) {
      const fields = { done: false, unknown: uncertain, continue: resume, undo };
      await this.#printSummary(counts, fields);
    }
    return new Failure(String(problem["code"]), exitCode, lines.join("\n"), { cause });
  }

  #adviceWhenFull(): readonly string[] {
    const { end, excluded, onlyMissing } = this.#plan.scope;
    if (end !== undefined || excluded.length > 0) return [fullAdviceWithExclusions];
    const commands = `  ${this.#commandsWhenFull().join(" &&\n  ")}`;
    return [...(onlyMissing ? [onlyMissingNote] : []), fullAdvice, commands];
  }

  /** Each command may run only if the previous one has succeeded. */
  #commandsWhenFull(): readonly string[] {
    const { scope, current, keep } = this.#plan;
    const { revision, prefix, onlyMissing } = scope;
    const { namespace } = this.#context;
    const run = (command: string, ...args: readonly string[]): string =>
      formatCommand(this.#context, command, ...args);
    const range = prefix === undefined ? [] : [quoteOption("--prefix", prefix)];
    const whole = `${namespace}-${revision}.ndjson`;
    const earlier = prefix === undefined ? whole : `${namespace}-${revision}-prefix.ndjson`;
    const newer = `${namespace}-after-${revision}.ndjson`;
    const undo = `${namespace}-undo-${current.revision}.ndjson`;
    const save = (file: string, ...args: readonly string[]): string =>
      run("export", "-n", namespace, ...args, "-o", file);
    return [
      // The history of the other keys is deleted too.
      save(whole, `--revision ${revision}`),
      ...(earlier === whole ? [] : [save(earlier, `--revision ${revision}`, ...range)]),
      // The restore may have overwritten some keys already.
      ...(onlyMissing ? [] : [save(undo, `--revision ${current.revision}`, ...range)]),
      save(newer, ...range),
      run("ns create", namespace, "--history", "none", "--yes"),
      run("ns create", namespace, "--history", `${keep}s`),
      run(
        "import",
        "-n",
        namespace,
        "--ignore-indexes",
        ...(onlyMissing ? [] : ["--overwrite"]),
        earlier,
      ),
    ];
  }

  #printSummary(counts: Counts, fields: object): Promise<void> {
    return this.#context.printJson({
      ...fields,
      revision: this.#plan.scope.revision,
      undo_revision: this.#plan.current.revision,
      created: counts.create,
      changed: counts.change,
      deleted: counts.delete,
      skipped: counts.skip,
      conflicts: counts.conflict,
      ...(countWrites(counts) > 0 && { warning: retriesWarning }),
    });
  }

  /** Has a revision, because a time like "10m ago" means another state each time. */
  get #restoreCommand(): string {
    return this.#commandFor(this.#plan.scope.revision);
  }

  /** A restore of missing keys has none, because a full restore would delete the later writes. */
  get #undoCommand(): string | undefined {
    if (this.#plan.scope.onlyMissing) return undefined;
    return this.#commandFor(this.#plan.current.revision, this.#plan.extendsExpiration);
  }

  /** Leaves out the access token, which must not get into logs, and `--yes`, so that the command asks again. */
  #commandFor(revision: number, needsExtended = false): string {
    const { prefix, end, excluded, onlyMissing, includeLeased, includeExtended } = this.#plan.scope;
    return formatCommand(
      this.#context,
      "restore",
      quoteOption("-n", this.#context.namespace),
      `--revision ${revision}`,
      ...(prefix === undefined ? [] : [quoteOption("--prefix", prefix)]),
      ...(end === undefined ? [] : [quoteOption("--end", end)]),
      ...excluded.map((each) => quoteOption("--exclude", each)),
      ...(onlyMissing ? ["--only-missing"] : []),
      ...(includeLeased ? ["--include-leased"] : []),
      ...(includeExtended || needsExtended ? ["--include-extended"] : []),
      ...(this.#ignoreIndexes ? ["--ignore-indexes"] : []),
    );
  }
}
