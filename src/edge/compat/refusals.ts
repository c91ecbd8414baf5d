/**
 * Recognises the errors with which replicas of earlier releases refuse what they do not know. These replicas send no
 * error codes, so this is the only place in the edge that reads the wording of their errors. It can no longer change.
 */
import { replicaPaths } from "../../protocol/replica-call.ts";
import { RefusedCall } from "../group/calls/refused-call.ts";

const isRefusal = (error: unknown, status: number): error is RefusedCall =>
  error instanceof RefusedCall && error.status === status;

/** True if a replica could not read a batch, and so has executed none of its requests. */
export const isRefusedBatch = (error: unknown): boolean => isRefusal(error, 400);

/** True if a replica does not know the type of a request, of an operation or of a condition. */
export const isUnknownRequestType = (error: unknown): boolean =>
  isRefusal(error, 400) &&
  /unknown (?:type|request type|operation) |(?:invalid|no such) condition/.test(error.message);

/** True if a replica of release 0.1 refuses the batch without requests that asks for its description. */
export const isUnknownDescription = (error: unknown): boolean =>
  isRefusal(error, 400) && error.message.includes("requests must be a list");

/** True if a replica does not know the path of a call. */
export const isUnknownPath = (error: unknown): boolean => isRefusal(error, 404);

/**
 * True if a Worker of release 0.1 refuses a status call for the name of the registry, and so holds none of its replicas.
 * The 404 of an older relay names another path, and says nothing about the replica behind it.
 */
export const isUnknownName = (error: unknown): boolean =>
  isRefusal(error, 404) &&
  error.message.includes("no replica has") &&
  error.message.includes(replicaPaths.status);

/** True if a replica or gateway cannot erase data on request. The 404 of an older relay names another path. */
export const isUnknownErasure = (error: unknown): boolean =>
  isRefusal(error, 404) && error.message.includes(replicaPaths.erase);
