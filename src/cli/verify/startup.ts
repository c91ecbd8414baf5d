import { send } from "../../admin/call.ts";
import { QuorumKVError, rootCause } from "../../client/error.ts";
import { pause } from "../../client/time.ts";
import type { Context } from "../context.ts";
import { withInterruption } from "../temporary/interruption.ts";
import { type TemporaryNamespaceOptions, withTemporaryNamespace } from "../temporary/namespace.ts";

/** Users report that the objects of a new Worker fail for up to 24 s. */
export const maxWaitSeconds = 90;
const pollMs = 1000;
const secondsPerMessage = 10;

export interface Startup {
  readonly waitedSeconds: number;
  /** The time that the creation of the namespace took. */
  readonly creationMs: number;
}

/** Like `withTemporaryNamespace`, but waits while the store fails as a new deployment does. */
export function withNamespaceOnceReady<Result>(
  context: Context,
  options: TemporaryNamespaceOptions,
  use: (namespace: string, signal: AbortSignal, startup: Startup) => Promise<Result>,
): Promise<Result> {
  const startMs = performance.now();
  const elapsedSeconds = (): number => Math.floor((performance.now() - startMs) / 1000);
  const wait = async (interruption: AbortSignal): Promise<Result> => {
    let isCreated = false;
    for (let nextMessageSeconds = 0; ;) {
      try {
        const waitedSeconds = elapsedSeconds();
        await probe(context, interruption);
        const readyMs = performance.now();
        return await withTemporaryNamespace(context, options, (namespace, signal) => {
          isCreated = true;
          const creationMs = Math.round(performance.now() - readyMs);
          return use(namespace, signal, { waitedSeconds, creationMs });
        });
      } catch (error) {
        if (isCreated || !(error instanceof QuorumKVError) || !isStartupError(error)) throw error;
        const seconds = elapsedSeconds();
        if (seconds >= maxWaitSeconds) {
          const message = `the store is not ready after ${seconds} s: ${describe(error)}`;
          throw new QuorumKVError(message, error, error.details);
        }
        if (seconds >= nextMessageSeconds) {
          nextMessageSeconds = seconds + secondsPerMessage;
          const time = `${seconds} of ${maxWaitSeconds} s`;
          await context.tell(`waiting for the store, ${time}: ${describe(error)}`);
        }
      }
      await pause(pollMs, interruption);
    }
  };
  return withInterruption(() => {}, wait);
}

/** Sends a read, whose failure leaves nothing to delete. A refusal is left to the creation, which names its cause. */
async function probe(context: Context, signal: AbortSignal): Promise<void> {
  const query = { prefix: "verify-" };
  try {
    await send(context.connect(null, 0), "listNamespaces", { query, signal });
  } catch (error) {
    if (!(error instanceof QuorumKVError) || error.retryable || isStartupError(error)) throw error;
  }
}

/** Cloudflare sends an HTML page to Node's `fetch`, and only the error code to some other clients. */
const routingError = /error code: (?:1042|1104)\b|There is nothing here yet|Script not found/;

/** Returns the error with which Cloudflare responds until it routes a new host name. */
const routingErrorIn = ({ code, message }: QuorumKVError): string | undefined =>
  code === "bad_response" ? routingError.exec(message)?.[0] : undefined;

function describe(error: QuorumKVError): string {
  const routing = routingErrorIn(error);
  if (routing === undefined) return error.message;
  return `Cloudflare finds no Worker at this URL (${routing}); the deployment is new, or the host name is wrong`;
}

/** False for the errors of a wrong token, URL or configuration. */
function isStartupError(error: QuorumKVError): boolean {
  const { code, retryable, cause } = error;
  if (routingErrorIn(error) !== undefined) return true;
  if (code !== "connection_failed" || cause === undefined) return retryable;
  // The handshake fails until a new host name has its certificate.
  const reason = rootCause(cause);
  return /HANDSHAKE_FAILURE|ECONNRESET|ETIMEDOUT|UND_ERR_SOCKET|^timeout$/.test(
    reason.code || reason.message,
  );
}
