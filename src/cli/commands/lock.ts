import { setTimeout } from "node:timers/promises";
import type { Command } from "commander";
import { hasCode } from "../../client/error.ts";
import type { Lock } from "../../client/lock.ts";
import { toMs } from "../../client/time.ts";
import { maxTimerMs } from "../../client/timeouts.ts";
import { ChildCommand } from "../child/command.ts";
import type { Context } from "../context.ts";
import { exitCodes, Failure, usageError } from "../failure.ts";
import { checkIndexes, ignoreIndexesOption, type IndexOptions } from "../namespace/collections.ts";
import { noteIfFirstWrite } from "../namespace/missing-namespace.ts";
import { checkDuration } from "../arguments/parse.ts";

interface LockOptions extends IndexOptions {
  readonly ttl: string;
  readonly wait?: string;
  readonly holder?: string;
}

export function addLockCommand(program: Command, context: Context): void {
  program
    .command("lock <key> [command...]")
    .summary("run a command while holding a lock")
    .usage("[options] <key> -- <command...>")
    .description(
      "Runs a command while it holds a lock, and returns the exit code of the command. QUORUMKV_LOCK_TOKEN contains the fencing token. If the lock is lost or quorumkv is killed, the command is terminated. Exits with 4 if the lock is lost, or still held after --wait.",
    )
    .option("--ttl <time>", "TTL: time after which the lock of a crashed client expires", "30s")
    .option(
      "--wait <time>",
      "longest time to wait for another holder; default: no limit",
      checkDuration,
    )
    .option("--holder <text>", "value of the key while the lock is held, to name the holder")
    .option(...ignoreIndexesOption)
    .action(async (key: string, command: readonly string[], given: LockOptions) => {
      const { ignoreIndexes, ...options } = given;
      if (command.length === 0 || !context.args.includes("--")) {
        throw usageError("write the command after --, as in: quorumkv lock KEY -- COMMAND");
      }
      await checkIndexes(context, { written: [key] }, ignoreIndexes);
      const lock = await context.kv.lock(key, options).catch(reportEarlyLoss);
      try {
        await noteIfFirstWrite(context);
        context.exitCode = await runWithLock(lock, toMs(options.ttl), command);
      } catch (error) {
        await release(context, () => lock.release());
        throw error;
      }
      await release(context, () => lock[Symbol.asyncDispose]());
    });
}

/** A lock that the client loses before it can return it counts like any later loss. */
function reportEarlyLoss(error: unknown): never {
  if (!hasCode(error, "precondition_failed")) throw error;
  throw new Failure("lock_lost", exitCodes.conflict, `${notStarted}: ${error.message}`);
}

const notStarted = "the command was not started";

/** @throws Failure if the lock was lost before the command ended. */
async function runWithLock(lock: Lock, ttlMs: number, command: readonly string[]): Promise<number> {
  // If the lock has run out since its grant, the timer for the end of the lock is due now, before this one.
  await setTimeout(1);
  if (lock.signal.aborted) throw lockLost(lock, notStarted);
  const env = { QUORUMKV_LOCK_TOKEN: String(lock.token) };
  const child = new ChildCommand(command, env, {
    graceMs: lock.graceMs / 2,
    // The lock is renewed after a third of its TTL, so two thirds are left when the CLI is suspended.
    maxSilenceMs: Math.min(ttlMs / 2, maxTimerMs),
    cleanupMs: ttlMs / 3,
  });
  const end = (): void => child.end();
  lock.signal.addEventListener("abort", end);
  try {
    const exitCode = await child.exitCode;
    if (lock.signal.aborted) throw lockLost(lock, "the command was ended");
    if (child.wasSuspended) throw new Failure("lock_lost", exitCodes.conflict, suspended);
    return exitCode;
  } finally {
    lock.signal.removeEventListener("abort", end);
  }
}

const suspended =
  "the command was ended: quorumkv was suspended for half of the TTL, and could not renew the lock";

const lostMeanwhile =
  "the lock was lost while the command ran: check its result, and handle exit code 4 in scripts";

function lockLost({ signal }: Lock, effect: string): Failure {
  const { message, cause } = signal.reason as Error;
  const reason = cause instanceof Error ? `${message}: ${cause.message}` : message;
  return new Failure("lock_lost", exitCodes.conflict, `${effect}: ${reason}`);
}

/** The command is done, so an outage is no error: the lock ends by itself. */
async function release(context: Context, end: () => Promise<void>): Promise<void> {
  try {
    await end();
  } catch (error) {
    if (hasCode(error, "precondition_failed", "namespace_not_found"))
      throw new Failure("lock_lost", exitCodes.conflict, lostMeanwhile);
    const reason = (error as Error).message;
    await context.tell(`the lock was not released, and expires after its TTL: ${reason}`);
  }
}
