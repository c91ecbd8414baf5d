import type { Command } from "commander";
import { countKeys, type KeyCount, tryToRead } from "../../admin/facts.ts";
import type { Connection } from "../../client/connection.ts";
import { QuorumKVError } from "../../client/error.ts";
import { toMs } from "../../client/time.ts";
import { checkName } from "../../structures/keys.ts";
import { type ListedLetter, QueueAdmin } from "../../structures/queue/admin.ts";
import { isEmpty, type NamedStats, readQueues } from "../../structures/queue/discover.ts";
import { addYes, canAsk, confirm, type ConfirmOptions } from "../terminal/confirm.ts";
import { isNamed } from "../arguments/names.ts";
import type { Context } from "../context.ts";
import { exitCodes, Failure, usageError } from "../failure.ts";
import { formatTable } from "../terminal/format.ts";
import { escapeControls } from "../io.ts";
import { failIfNamespaceMissing } from "../namespace/missing-namespace.ts";
import { readAllNamespaces, readNamespace } from "../overview/read-queues.ts";
import { formatNamespaces } from "../overview/read-status.ts";
import { checkDuration } from "../arguments/parse.ts";
import { findUndo, type Undo } from "../restore/undo.ts";

interface ListOptions {
  readonly check?: boolean;
  readonly maxAge?: string;
  readonly all?: boolean;
  readonly prefix?: string;
}

interface LetterOptions extends ConfirmOptions {
  readonly all?: boolean;
}

const defaultMaxAge = "5m";

export function addQueueCommands(program: Command, context: Context): void {
  const queue = program
    .command("queue")
    .summary("show queues, and retry or delete dead letters")
    .description("Show queues, and retry or delete dead letters. The default command is list.");
  const withLetters = (name: string): Command =>
    queue
      .command(name)
      .argument("<queue>", "the name of the queue")
      .argument("[id]", "the id that queue dead has printed")
      .option("--all", "all dead letters of the queue");

  queue
    .command("list", { isDefault: true })
    .alias("ls")
    .description("Prints the figures and the last failure of each queue.")
    .argument("[queues...]", "default: search for queues with jobs or dead letters")
    .option(
      "--check",
      "exit with 1 if a job is overdue or the search is incomplete, and with 6 for dead letters",
    )
    .option(
      "--max-age <time>",
      `with --check: how long a job may be due; default: ${defaultMaxAge}`,
      checkDuration,
    )
    .option("--all", "the queues of all namespaces")
    .option("--prefix <text>", "with --all: only namespaces with this prefix")
    .action((names: readonly string[], options: ListOptions, command: Command) => {
      // A misspelled command must not pass for an empty queue.
      if (names.length > 0 && !isNamed(command, queue.args[0]))
        throw usageError(`unknown command '${names[0]}'; to show a queue, use queue list NAME`);
      const { all = false, check = false, maxAge, prefix } = options;
      if (maxAge !== undefined && !check) throw usageError("--max-age needs --check");
      if (prefix !== undefined && !all) throw usageError("--prefix needs --all");
      for (const name of names) checkName(name);
      return (all ? listAllQueues : listQueues)(context, names, options);
    });

  queue
    .command("dead <queue>")
    .description("Prints each dead letter in one line: id, time, attempts, error and data.")
    .action((name: string) => listLetters(context, name));

  withLetters("retry")
    .description("Enqueues dead letters again, with the same ids and all attempts.")
    .action((name: string, id: string | undefined, options: LetterOptions) =>
      retryLetters(context, name, checkChoice(id, options)),
    );

  addYes(withLetters("delete"))
    .alias("rm")
    .alias("del")
    .description("Deletes dead letters. On a terminal, --all asks first.")
    .action((name: string, id: string | undefined, options: LetterOptions) =>
      deleteLetters(context, name, checkChoice(id, options), options),
    );
}

function open(context: Context, name: string): QueueAdmin {
  checkName(name);
  return new QueueAdmin(context.kv, name);
}

/** Returns null for all dead letters. */
function checkChoice(id: string | undefined, { all = false }: LetterOptions): string | null {
  if (all === (id === undefined)) return id ?? null;
  throw usageError("give either the id of a dead letter or --all");
}

const formatLetters = (count: number): string => `${count} dead letter${count === 1 ? "" : "s"}`;

const noLetter = (): Failure =>
  new Failure("key_not_found", exitCodes.notFound, "the queue has no dead letter with this id");

async function listQueues(
  context: Context,
  names: readonly string[],
  { check = false, maxAge }: ListOptions,
): Promise<void> {
  const { queues, complete } = await readNamespace(context, context.namespace, names);
  failIfNamespaceMissing(context);
  // People take a row of zeros for a healthy queue, but a script needs the row of a queue that is only empty.
  const shown = context.io.stdout.isTerminal ? queues.filter((each) => !isEmpty(each)) : queues;
  if (context.json) await context.printJson({ queues, complete });
  else if (shown.length > 0) await context.print(formatTable([heading, ...shown.map(toRow)]));
  else if (names.length === 0) await context.tell("found no queue with jobs or dead letters");
  await tellMissing(context, queues);
  if (!complete) await warnOfIncompleteSearch(context, "the namespace");
  if (check) await checkQueues(context, queues, complete, maxAge);
}

/** An empty queue has no keys, so nothing tells it from a misspelled one. This is therefore no failure. */
async function tellMissing(context: Context, queues: readonly NamedStats[]): Promise<void> {
  for (const { name } of queues.filter(isEmpty)) await context.tell(noSuchQueue(name));
}

const noSuchQueue = (name: string): string =>
  `no such queue: ${name}; a queue exists only while it has jobs or dead letters, and \`quorumkv queue\` lists those`;

/** For a command that has found no dead letter. It must not fail for this hint, such as if its token may not read the jobs. */
async function checkExists(context: Context, name: string): Promise<void> {
  const queues = await readQueues(context.kv, [name]).catch((error: unknown) => {
    if (error instanceof QuorumKVError) return [];
    throw error;
  });
  await tellMissing(context, queues);
}

async function listAllQueues(
  context: Context,
  names: readonly string[],
  { check = false, maxAge, prefix }: ListOptions,
): Promise<void> {
  const results = await readAllNamespaces(context, prefix, names);
  const queues = results.flatMap(({ namespace, queues: found }) =>
    found.map((each) => Object.assign({ namespace }, each)),
  );
  const complete = results.every((each) => each.complete);
  const failed = results.flatMap(({ namespace, error }) =>
    error === undefined ? [] : { namespace, error },
  );
  const rows = queues.map((each) => [escapeControls(each.namespace)].concat(toRow(each)));
  if (context.json) await context.printJson({ queues, complete, failed });
  else if (rows.length > 0) await context.print(formatTable([["namespace", ...heading], ...rows]));
  else {
    const read = formatNamespaces(results.length - failed.length);
    await context.tell(`found no queue with jobs or dead letters in ${read}`);
  }
  for (const { namespace, complete: isComplete, error } of results) {
    const subject = `the namespace ${namespace}`;
    if (error !== undefined) await context.tell(escapeControls(`cannot read ${subject}: ${error}`));
    else if (!isComplete) await warnOfIncompleteSearch(context, subject);
  }
  for (const name of complete ? names : [])
    if (!queues.some((each) => each.name === name)) await context.tell(noSuchQueue(name));
  if (check) await checkQueues(context, queues, complete, maxAge);
  if (failed.length > 0) context.exitCode = exitCodes.failed;
}

const warnOfIncompleteSearch = (context: Context, subject: string): Promise<void> =>
  context.tell(
    `warning: the search was incomplete, because ${subject} has too many keys; name the queues, as in \`quorumkv queue list NAME\``,
  );

type ListedQueue = NamedStats & { readonly namespace?: string };

const describeQueue = ({ name, namespace }: ListedQueue): string =>
  `the queue ${name}${namespace === undefined ? "" : ` in the namespace ${namespace}`}`;

async function checkQueues(
  context: Context,
  queues: readonly ListedQueue[],
  complete: boolean,
  limit = defaultMaxAge,
): Promise<void> {
  const overdue = queues.filter((each) => (each.oldestDueSeconds ?? 0) * 1000 > toMs(limit));
  const failing = queues.filter(({ dead }) => dead > 0);
  for (const each of overdue)
    await context.tell(`${describeQueue(each)} has a job that has been due for more than ${limit}`);
  for (const each of failing)
    await context.tell(`${describeQueue(each)} has ${formatLetters(each.dead)}`);
  if (overdue.length > 0 || !complete) context.exitCode = exitCodes.failed;
  else if (failing.length > 0) context.exitCode = exitCodes.degraded;
}

const heading = ["queue", "due", "oldest due", "delayed or running", "dead", "last failure"];

const toRow = ({ oldestDueSeconds: age, lastFailure, ...queue }: NamedStats): string[] => [
  queue.name,
  String(queue.due),
  age === null ? "-" : `${Math.round(age)} s`,
  String(queue.delayedOrRunning),
  String(queue.dead),
  lastFailure === null ? "-" : escapeControls(`${lastFailure.failedAt} ${lastFailure.error}`),
];

const formatLetter = ({ id, failedAt, attempts, error, data }: ListedLetter): string =>
  [id, failedAt, attempts, error, JSON.stringify(data)]
    .map((cell) => escapeControls(String(cell ?? "-")))
    .join("\t");

async function listLetters(context: Context, name: string): Promise<void> {
  const admin = open(context, name);
  let cursor: string | null = null;
  do {
    const page = await admin.listDead(cursor);
    failIfNamespaceMissing(context);
    if (cursor === null && page.letters.length === 0) await checkExists(context, name);
    if (context.json) await context.printJson(...page.letters);
    else await context.print(...page.letters.map(formatLetter));
    ({ cursor } = page);
  } while (cursor !== null);
}

async function retryLetters(context: Context, name: string, id: string | null): Promise<void> {
  const admin = open(context, name);
  const wanted = id === null ? await admin.countDead() : Number(await admin.hasDead(id));
  failIfNamespaceMissing(context);
  if (wanted === 0) await checkExists(context, name);
  if (id !== null && wanted === 0) throw noLetter();
  const retried = Number(await (id === null ? admin.retryAll() : admin.retry(id)));
  const skipped = Math.max(0, wanted - retried);
  if (context.json) await context.printJson({ retried, skipped });
  else await context.tell(`retried ${formatLetters(retried)}`);
  if (skipped === 0) return;
  await context.tell(
    `skipped ${formatLetters(skipped)}: malformed, changed meanwhile, or already in the queue`,
  );
  context.exitCode = exitCodes.conflict;
}

async function deleteLetters(
  context: Context,
  name: string,
  id: string | null,
  { yes = false }: ConfirmOptions,
): Promise<void> {
  const admin = open(context, name);
  if (id === null) await context.nameStore();
  const prefix = `${name}:dead/`;
  const count = (connection: Connection): Promise<KeyCount> => countKeys(connection, prefix);
  const isAsked = id === null && !yes && canAsk(context.io);
  const before =
    id !== null
      ? "unknown"
      : await (isAsked ? count(context.connect()) : tryToRead(context, context.namespace, count));
  // The answer does not cover the letters that arrive after the count.
  const shown = isAsked && before !== "unknown" ? before : null;
  if (shown?.count)
    await confirm(context, `delete ${formatLetters(shown.count)} of the queue ${name}?`);
  const readUndo = async (): Promise<Undo | null> =>
    before === "unknown" ? null : findUndo(context, prefix, before.revision);
  const deletion =
    id === null
      ? admin.deleteAllDead({ upTo: shown?.revision })
      : admin.deleteDead(id).then(Number);
  const deleted = await deletion.catch(async (error: unknown) => {
    const partial = await readUndo();
    if (partial !== null) await context.tell(`the deletion may have begun; ${partial.message}`);
    if (partial?.command !== undefined) await context.tell(lateLettersWarning);
    throw error;
  });
  failIfNamespaceMissing(context);
  if (deleted === 0) await checkExists(context, name);
  if (id !== null && deleted === 0) throw noLetter();
  const undo = deleted === 0 ? null : await readUndo();
  if (undo?.command !== undefined && before !== "unknown" && deleted !== before.count)
    await context.tell(lateLettersWarning);
  if (context.json) return context.printJson({ deleted, undo: undo?.command });
  await context.tell(`deleted ${formatLetters(deleted)}`);
  if (undo !== null) await context.tell(undo.message);
}

const lateLettersWarning =
  "warning: the undo lacks any job that became a dead letter during the deletion";
