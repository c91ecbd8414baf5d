/** Checks that the state of the keys can explain each error. availability.ts checks the errors of an outage. */
import { type Call, type History, isPut } from "../history.ts";
import { second } from "../time.ts";

/** The errors that a request of this walk can get, besides those of an outage. */
const usualErrors = new Set(
  `key_not_found lease_not_found replica_not_found membership_conflict lock_held out_of_bounds
   precondition_failed compacted bad_bookmark restore_in_progress restore_lost wrong_piece not_ready
   retry_after_restore response_too_large`.split(/\s+/),
);
const outageErrors = new Set(
  "no_leader unavailable outcome_unknown overloaded upload_lost".split(" "),
);

export const isOutage = ({ status, json }: Call): boolean =>
  status === 0 || outageErrors.has(json?.code) || (json === null && status === 503);

export const describeError = ({ name, status, json }: Call): string =>
  `${name} gets ${status} ${json?.code}: ${json?.detail}`;

/** True if one of the other requests has run beside a call, or just before it. */
export const racesWith = (call: Call, others: readonly Call[]): boolean =>
  others.some(
    ({ name, began, endedMs }) =>
      name !== call.name && began < call.ended && call.beganMs < endedMs + second,
  );

/** A put with the root token creates its namespace. */
const mayMissNamespace = (history: History, call: Call): boolean =>
  isPut(call) && call.token === null
    ? racesWith(call, history.deletions)
    : !history.hasNamespace(call);

const isFloorTooOld = ({ name, beganMs }: Call): boolean =>
  !name.includes("retry_floor=") &&
  Number(/time_floor=(\d+)/.exec(name)?.[1]) < beganMs - 10 * second;

/** A deletion, a rebuild or 10 s of refused attempts outdate the floor of a client. clients/library.ts checks that the application does not see that. */
const mayRefuseFloor = ({ deletions, rebuilds }: History, call: Call): boolean =>
  isFloorTooOld(call) || [...deletions, ...rebuilds].some(({ began }) => began < call.ended);

const hasOtherSender = ({ writes }: History, call: Call): boolean =>
  writes.some(
    ({ attempts }) =>
      attempts.some((each) => each.call.name === call.name) &&
      attempts.some((each) => each.call.token !== call.token),
  );

export function checkErrors(history: History): void {
  for (const call of history.calls) {
    const { name, status, json } = call;
    const isExplained =
      status < 400 ||
      isOutage(call) ||
      // tokens.ts checks these.
      (call.token !== null && [401, 403].includes(status)) ||
      usualErrors.has(json?.code) ||
      (json?.code === "namespace_not_found" && mayMissNamespace(history, call)) ||
      (json?.code === "bad_time_floor" && mayRefuseFloor(history, call)) ||
      (json?.code === "retry_with_other_permissions" && hasOtherSender(history, call)) ||
      (name.includes(" HEAD ") && status < 500);
    if (!isExplained) history.find("error", describeError(call));
  }
}
