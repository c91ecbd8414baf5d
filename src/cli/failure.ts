import { CommanderError } from "commander";
import { AdminError, causeOf } from "../admin/operation.ts";
import { QuorumKVError } from "../client/error.ts";
import type { ProblemBody } from "../protocol/problem.ts";
import { inTermsOfCli, withoutNoChange } from "./connection/store-messages.ts";

/** The exit codes, as docs/reference/cli.md describes them. */
export const exitCodes = {
  failed: 1,
  usage: 2,
  notFound: 3,
  conflict: 4,
  unknownOutcome: 5,
  /** Only with `--check`: writes work, but the namespace, the store or a queue needs attention. */
  degraded: 6,
} as const;

/** An error with its exit code, found by the command line itself. */
export class Failure extends Error {
  readonly code: string;
  readonly exitCode: number;

  constructor(code: string, exitCode: number, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.exitCode = exitCode;
  }
}

/** The error of a command that needs a value. */
export const noValue = (): Failure =>
  new Failure("key_not_found", exitCodes.notFound, "the key has no value");

export const usageError = (message: string): Failure =>
  new Failure("usage", exitCodes.usage, message);

/** Removes the credentials and the query from each URL in a message that quotes the command line. */
export const withoutSecrets = (message: string): string =>
  withoutPasswords(message, true)
    .replace(/^(unknown option '[^=']*)=.*'/s, "$1'")
    .replaceAll(/(?<=\/\/|url=)(?!\w+:\/\/)(?:\S*@)?([^\s?#']*)[^\s']*/g, "$1");

/**
 * A store of the previous release can shorten a quoted address before its `@`, so `…` can end a password too.
 *
 * @param isAboutArgument true to include addresses without a scheme, which other messages could confuse with a key like `user:ann@example.com`.
 */
const withoutPasswords = (message: string, isAboutArgument: boolean): string =>
  (isAboutArgument ? message.replaceAll(/(?<=\w):(?!\/\/|\d+\/)\S+@/g, ":…@") : message).replaceAll(
    /(?<=:\/\/[^\s/:]*):(?!\d+\/)(?:\S+(@)|\S+…)/g,
    ":…$1",
  );

/** The description of an error, and the exit code. */
export interface Report {
  readonly exitCode: number;
  readonly message: string;
  /** The members of a problem of the HTTP API, as far as they apply. */
  readonly problem: Readonly<Record<string, unknown>>;
}

/** @param options those that the command has passed on to the store, like `--ttl`. */
export function describeError(thrown: unknown, options: readonly string[] = []): Report {
  // An error can quote any argument or environment variable, into which an address may have slipped.
  const { exitCode, problem, ...report } = toReport(thrown, options);
  const isAboutArgument =
    exitCode === exitCodes.usage ||
    problem["code"] === "backup_not_found" ||
    (problem["code"] === "bad_body" && !("imported" in problem)) ||
    "syscall" in Object((thrown as Error | null)?.cause);
  const hide = (text: string): string => withoutPasswords(text, isAboutArgument);
  const message = hide(report.message);
  return { exitCode, message, problem: { ...problem, detail: hide(String(problem["detail"])) } };
}

function toReport(thrown: unknown, options: readonly string[]): Report {
  const found = causeOf(thrown);
  const error = found instanceof AdminError ? toFailure(found) : found;
  if (error instanceof QuorumKVError) {
    const { code, outcome, status, retryable, details } = error;
    // The client has changed the advice in the message of a held lock to its own syntax.
    const original =
      code === "lock_held" ? String((details as Partial<ProblemBody>).detail) : error.message;
    const message = inTermsOfCli(original, { namespace: namespaceOf(error) ?? "NAME", options });
    const problem = { ...details, code, outcome, status, retryable, detail: message };
    const advice = code === "unauthorized" ? "; set QUORUMKV_TOKEN" : "";
    return { exitCode: exitCodeOf(error), message: message + advice, problem };
  }
  const message = error instanceof Error ? error.message : String(error);
  if (error instanceof CommanderError) {
    const detail = withoutSecrets(message.replace(/^error: /, ""));
    return { exitCode: exitCodes.usage, message: detail, problem: { code: "usage", detail } };
  }
  const { code, exitCode } =
    error instanceof Failure ? error : { code: "failed", exitCode: exitCodes.failed };
  // The message of a failure can quote the error of the store that has caused it.
  const cause = error instanceof Error ? error.cause : undefined;
  const detail = inTermsOfCli(message, { namespace: namespaceOf(cause) ?? "NAME", options: [] });
  return { exitCode, message: detail, problem: { code, detail } };
}

/** Adds the CLI's advice and exit code to an error of the administration library. */
function toFailure({ code, message, cause }: AdminError): Failure {
  if (code === "backup_not_found")
    return new Failure(code, exitCodes.notFound, `${message}; "quorumkv backup list" prints them`);
  const text =
    code === "safety_backup_failed"
      ? `no key was replaced, because the safety backup has failed: ${withoutNoChange(describeError(cause).message)}\nTry again, or add --no-safety-backup to replace the keys without a way back.`
      : message;
  return new Failure(code, code === "usage" ? exitCodes.usage : exitCodes.failed, text, { cause });
}

/** Returns the namespace in the path of the failed request, if the error names it. */
export function namespaceOf(error: unknown): string | undefined {
  const path =
    error instanceof QuorumKVError ? (error.details as Partial<ProblemBody>).instance : undefined;
  return /\/v1\/ns\/([\w.-]+)/.exec(typeof path === "string" ? path : "")?.[1];
}

/** Errors about a name or parameter that the command line has passed on. */
const usageCodes: ReadonlySet<string> = new Set([
  "bad_key",
  "bad_namespace",
  "bad_parameter",
  "bad_url",
]);

/** Errors about the present value of a key. */
const conflictCodes: ReadonlySet<string> = new Set([
  "precondition_failed",
  "lock_held",
  "key_locked",
  "not_a_lock",
  "out_of_bounds",
]);

function exitCodeOf({ code, outcome, status, details }: QuorumKVError): number {
  if (outcome === "unknown") return exitCodes.unknownOutcome;
  // An import finds them in a file.
  if (usageCodes.has(code) && !("imported" in details)) return exitCodes.usage;
  if (conflictCodes.has(code)) return exitCodes.conflict;
  // A wrong URL, or a store that lacks the operation, says nothing about a key.
  if (code === "bad_response" || code === "route_not_found") return exitCodes.failed;
  return status === 404 ? exitCodes.notFound : exitCodes.failed;
}
