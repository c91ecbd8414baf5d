/**
 * Recognises the errors with which replicas of earlier releases refuse what they do not know. These replicas send no
 * error codes, so this is the only place in the edge that reads the wording of their errors. It can no longer change.
 */
import { RefusedCall } from "./refused-call.ts";

const isRefusal = (error: unknown, status: number): error is RefusedCall =>
  error instanceof RefusedCall && error.status === status;

/** True if a replica could not read a batch, and so has executed none of its requests. */
export const isRefusedBatch = (error: unknown): boolean => isRefusal(error, 400);

/** True if a replica does not know the type of a request, of an operation or of a condition. */
export const isUnknownRequestType = (error: unknown): boolean =>
  isRefusal(error, 400) &&
  /unknown (?:type|request type|operation) |(?:invalid|no such) condition/.test(error.message);

/** True if a replica or its gateway does not know the path of a call. The 404 for a deleted Worker has another text. */
export const isUnknownPath = (error: unknown): boolean =>
  isRefusal(error, 404) && /404: (?:no replica has|(?:there is )?no POST) \//.test(error.message);
