/**
 * Recognises errors of Cloudflare and of workerd. They have no error codes, so this file matches their
 * wording. No other code of the Worker may depend on the wording of an error, except that which
 * recognises the refusals of earlier releases.
 */

/** The messages with which a runtime refuses a call of its own Worker or object. */
const callerLimits =
  /Subrequest depth limit exceeded|Too many (?:subrequests|API requests)|Cannot perform I\/O on behalf of a different/;

/**
 * True if the caller's own runtime has refused a call. The call was not sent, and the error says
 * nothing about the replica. The runtime marks errors that the callee has thrown as `remote`.
 */
export const isCallerLimit = (error: unknown): error is Error =>
  error instanceof Error && callerLimits.test(error.message) && !isRemote(error);

/**
 * True if the platform has refused or ended a call because its object is overloaded. Cloudflare says that such a call must
 * not be retried, and does not promise that it had no effect.
 */
export const isOverloaded = (error: unknown): error is Error =>
  error instanceof Error && (error as { overloaded?: boolean }).overloaded === true;

const isRemote = (error: Error): boolean => (error as { remote?: boolean }).remote === true;

/** True if an error, or one that it quotes or describes, shows that an invocation has no subrequests left. */
export const reportsSubrequestLimit = (error: unknown): boolean =>
  /Too many (?:subrequests|API requests)|no further subrequests/.test(String(error));

/**
 * The messages with which Cloudflare refuses calls, SQL and alarms at a daily limit of the Free plan or at a spending
 * limit.
 */
const accountLimits = /Exceeded [\w' ]*(?:Durable Objects free tier|spending cap)[\w ]*/;

/** Only the beginning of a message is searched, because another server may have sent it. */
const maxSearchedLength = 300;

/**
 * Returns Cloudflare's message if an error, or one that it quotes, shows that an account has reached a limit.
 *
 * The call that has failed may still have had an effect: a leader sends a write to its followers before it stores it.
 */
export function accountLimitIn(error: unknown): string | null {
  const message = error instanceof Error ? error.message : String(error);
  const line = message.slice(0, maxSearchedLength).replaceAll(/\s+/g, " ").trim();
  return accountLimits.exec(line)?.[0] ?? null;
}

/** Part of the message with which a deployment ends the calls to an object. */
export const deploymentReset = "reset because its code was updated";

/** True if a deployment has restarted the called object, as it does with all objects. */
export const isDeploymentReset = (error: unknown): boolean =>
  String(error).includes(deploymentReset);

const localMessageOf = (error: unknown): string =>
  error instanceof Error && !isRemote(error) ? error.message : "";

/** True if SQLite cannot read a page of this object's own database. */
export const isCorruptDatabase = (error: unknown): boolean =>
  /^(?:database disk image is malformed|malformed database schema|file is not a database)/.test(
    localMessageOf(error),
  );

/** Returns the table that a statement has missed in this object's own database; null for other errors. */
export const missingTableIn = (error: unknown): string | null =>
  /^no such table: (\w+)/.exec(localMessageOf(error))?.[1] ?? null;

/** True if the JavaScript engine has refused memory or stack space, which says nothing about the data at hand. */
export const isMemoryLimit = (error: unknown): boolean =>
  /allocation failed|out of memory|memory limit|call stack size|Invalid string length/i.test(
    localMessageOf(error),
  );

/** True if the class of the called object was declared without SQL storage. */
export const isMissingSql = (error: unknown): boolean =>
  String(error).includes("SQL is not enabled");

/** True if the local runtime lacks a feature of Cloudflare, such as jurisdictions. */
export const isNotImplemented = (error: unknown): boolean =>
  String(error).includes("not implemented");
