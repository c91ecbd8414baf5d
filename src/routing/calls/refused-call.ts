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
