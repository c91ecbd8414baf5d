import { ExpectedError } from "../../protocol/error-log.ts";

/** A replica or its Worker has refused a call with an HTTP status. */
export class RefusedCall extends ExpectedError {
  override readonly name = "RefusedCall";
  /** The message quotes the callee, so it never shows a limit of the caller (protocol/platform-errors.ts). */
  readonly remote = true;
  readonly status: number;
  /** True if a relay has too many calls. Cloudflare refuses calls to another Worker with the same status. */
  readonly isRelayBusy: boolean;

  constructor(message: string, status: number, isRelayBusy = false) {
    super(message);
    this.status = status;
    this.isRelayBusy = isRelayBusy;
  }
}

// Replicas of earlier releases send no error codes when they refuse what they do not know. So this is the only place in the
// edge that reads the wording of their errors, which can no longer change.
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
