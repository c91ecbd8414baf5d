/** Carries the outcome through a call of several requests. The error of a request describes only that request. */
import { QuorumKVError, raiseOutcome } from "../client/error.ts";

/**
 * Makes a write count for the outcome of its call, unless the store refuses it.
 *
 * @param hasWritten tells from the result whether anything was changed. Default: yes.
 */
export type Track = <Result>(
  write: Promise<Result>,
  hasWritten?: (result: Result) => unknown,
) => Promise<Result>;

/** Runs a call, whose error says `not_applied` only if none of its tracked writes has taken effect, or still can. */
export async function inSteps<Result>(run: (track: Track) => Promise<Result>): Promise<Result> {
  let writes = 0;
  try {
    return await run((write, hasWritten) => {
      writes++;
      // These handlers run before those of the caller.
      write.then(
        (result) => hasWritten && !hasWritten(result) && writes--,
        (error: unknown) => isRefusal(error) && writes--,
      );
      return write;
    });
  } catch (error) {
    if (writes && isRefusal(error)) raiseOutcome(error, "unknown");
    throw error;
  }
}

const isRefusal = (error: unknown): error is QuorumKVError =>
  error instanceof QuorumKVError && error.outcome === "not_applied";
