import { type Command, InvalidArgumentError, Option } from "commander";
import { QuorumKVError } from "../../client/error.ts";
import { parseDuration } from "../../client/time.ts";
import { confirm, type ConfirmOptions } from "../terminal/confirm.ts";
import type { Context } from "../context.ts";
import { exitCodes, usageError } from "../failure.ts";
import { escapeLines } from "../io.ts";
import { parseCount, checkDuration } from "../arguments/parse.ts";
import { maxDollarsOf } from "../verify/capacity/price.ts";
import { describeCapacity, exitCodeOfCapacity, formatCapacity } from "../verify/capacity/report.ts";
import { measureCapacity, minLimits } from "../verify/capacity/run.ts";
import { describeColdVerification, formatColdVerification } from "../verify/cold/report.ts";
import { verifyColdStarts } from "../verify/cold/run.ts";
import { maxErrorPercent } from "../verify/recording.ts";
import { describeVerification, exitCodeOf, formatVerification } from "../verify/report.ts";
import { type LoadLimits, verifyStore } from "../verify/run.ts";
import { maxWaitSeconds } from "../verify/startup.ts";

/** The most that the options accept: the history of all requests is kept in memory, and checked at the end. */
const maxRequests = 100_000;
const maxMinutes = 60;

/** Cloudflare evicts an idle object after about 10 s, and one that cannot hibernate after up to 140 s. */
const defaultIdleMs = 180_000;

/** The defaults with `--load`, which allow steps of up to 1,600 requests a second. */
const loadDefaults: LoadLimits = { requests: 25_000, time: 60_000 };

interface VerifyOptions extends LoadLimits, ConfirmOptions {
  readonly load?: true;
  readonly cold?: true;
  /** In ms. */
  readonly idle: number;
}

export function addVerifyCommand(program: Command, context: Context): void {
  program
    .command("verify")
    .summary("check a deployment")
    .description(
      `Waits up to ${maxWaitSeconds} s for a new deployment, and sends requests to a temporary namespace, which it deletes. Checks that their results are linearizable, that at most ${maxErrorPercent} % fail, that the replicas are equal, and that a watch, a lock and a leadership transfer work. Warns if two replicas seem to share a place. Prints the latency of each consistency level from here, the round trips between the replicas, what the simulation assumes, and the price. The report of --json has no address, token or data of yours. With access control, it needs a token for all namespaces with the permissions read, write and admin, and skips the watch without the permission watch.`,
    )
    .option("--requests <n>", "number of requests", parseRequests, 400)
    .addOption(
      new Option("--time <time>", "maximum duration of the requests")
        .argParser(parseTime)
        .default(20_000, "20s"),
    )
    .addOption(
      new Option(
        "--cold",
        "instead, measure the latency and price of a write and a read after an idle time, and check an idle watch",
      ).conflicts(["requests", "time"]),
    )
    .addOption(
      new Option(
        "--idle <time>",
        "with --cold: the idle time before each of the two requests; below 3m, the watch is skipped",
      )
        .argParser(parseTime)
        .default(defaultIdleMs, "3m"),
    )
    .addOption(
      new Option(
        "--load",
        `instead, measure the rate that a namespace takes, and a leadership transfer under load; the defaults are then --requests ${loadDefaults.requests} and --time ${loadDefaults.time / 1000}s`,
      ).conflicts("cold"),
    )
    .option("-y, --yes", "with --load: do not ask whether the price is accepted")
    .action(async ({ cold, idle, load, yes, requests, time }: VerifyOptions, command: Command) => {
      const isGiven = (name: string): boolean => command.getOptionValueSource(name) !== "default";
      if (!cold && isGiven("idle")) throw usageError("--idle needs --cold");
      if (!load && yes) throw usageError("--yes needs --load");
      const limits = {
        requests: load && !isGiven("requests") ? loadDefaults.requests : requests,
        time: load && !isGiven("time") ? loadDefaults.time : time,
      };
      try {
        if (load) await runLoadTest(context, limits, yes === true);
        else if (cold) await runCold(context, idle);
        else await runChecks(context, limits);
      } catch (error) {
        throw explain(error);
      }
    });
}

async function runChecks(context: Context, limits: LoadLimits): Promise<void> {
  const verification = await verifyStore(context, limits);
  if (context.json) await context.printJson(describeVerification(verification));
  // A value of another store may be in the reason of a violation.
  else await context.print(escapeLines(formatVerification(verification)));
  context.exitCode = exitCodeOf(verification);
}

async function runCold(context: Context, idleMs: number): Promise<void> {
  const verification = await verifyColdStarts(context, idleMs);
  if (context.json) await context.printJson(describeColdVerification(verification));
  else await context.print(escapeLines(formatColdVerification(verification)));
  if (verification.watch.result === "failed") context.exitCode = exitCodes.failed;
  if (verification.watch.result === "undecided") context.exitCode = exitCodes.unknownOutcome;
}

async function runLoadTest(context: Context, limits: LoadLimits, yes: boolean): Promise<void> {
  if (limits.requests < minLimits.requests) {
    throw usageError(`--load needs --requests of at least ${minLimits.requests}`);
  }
  if (limits.time < minLimits.time) {
    throw usageError(`--load needs --time of at least ${minLimits.time / 1000}s`);
  }
  const maxDollars = maxDollarsOf(limits);
  await context.tell(
    `the load test sends up to ${limits.requests} requests in ${limits.time / 1000} s, and costs at most $${maxDollars.toFixed(2)}. It shares the Worker and the limits of the account with your other namespaces, and can use up the daily limits of the Free plan`,
  );
  if (!yes) await confirm(context, "start the load test?");
  const capacity = await measureCapacity(context, limits);
  if (context.json) await context.printJson(describeCapacity(capacity, maxDollars));
  else await context.print(escapeLines(formatCapacity(capacity)));
  context.exitCode = exitCodeOfCapacity(capacity);
}

function parseRequests(text: string): number {
  const requests = parseCount(text);
  if (requests >= 1 && requests <= maxRequests) return requests;
  throw new InvalidArgumentError(`It must be from 1 to ${maxRequests}.`);
}

/** Returns ms. */
function parseTime(text: string): number {
  const ms = parseDuration(checkDuration(text));
  if (ms > 0 && ms <= maxMinutes * 60_000) return ms;
  throw new InvalidArgumentError(`It must be more than 0, and at most ${maxMinutes}m.`);
}

/** Adds to a missing right all those that the command needs. */
function explain(error: unknown): unknown {
  if (!(error instanceof QuorumKVError) || error.code !== "forbidden") return error;
  const advice = 'use a token for all namespaces ("*") with the permissions read, write and admin';
  return new QuorumKVError(`${error.message}; ${advice}`, error, error.details);
}
