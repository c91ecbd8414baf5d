import type { VNode } from "preact";
import { causeOf } from "../../admin/operation.ts";
import { QuorumKVError } from "../../client/error.ts";
import type { ProblemBody } from "../../protocol/problem.ts";
import { useApp } from "./context.ts";
import { ReplicasLink } from "./replicas-link.tsx";
import { withCommands } from "./text.tsx";

interface FailureProps {
  /** Nothing is shown for null. */
  readonly error: unknown;
  readonly onRetry?: () => void;
}

/** Errors whose cause the page Replicas can show. */
const outageCodes: ReadonlySet<string> = new Set(["unavailable", "no_leader", "outcome_unknown"]);

/** Shows what went wrong, and what the user can do. */
export function Failure({ onRetry, ...props }: FailureProps): VNode | null {
  const error = causeOf(props.error);
  const { requestSignIn } = useApp();
  if (error === null) return null;
  const { title, detail, isForbidden, isRetryable } = describeError(error);
  return (
    <div class="notice bad" role="alert">
      <p>
        <strong>{title}:</strong> {withCommands(detail)}
      </p>
      {error instanceof QuorumKVError && outageCodes.has(error.code) ? <ReplicasLink /> : null}
      {onRetry === undefined || !isRetryable ? null : (
        <button type="button" onClick={onRetry}>
          Retry
        </button>
      )}
      {isForbidden ? (
        <button type="button" onClick={requestSignIn}>
          Use another token
        </button>
      ) : null}
    </div>
  );
}

/** Shows the first failure of a load whose view does not show it. */
export function LoadFailure(): VNode | null {
  const { failedLoads } = useApp();
  return failedLoads[0] === undefined ? null : (
    <div class="load-failure">
      <Failure
        error={failedLoads[0].error}
        onRetry={() => failedLoads.forEach(({ reload }) => reload())}
      />
    </div>
  );
}

interface ErrorDescription {
  readonly title: string;
  readonly detail: string;
  readonly isForbidden: boolean;
  readonly isRetryable: boolean;
}

function describeError(error: unknown): ErrorDescription {
  const detail = error instanceof Error ? error.message : String(error);
  if (!(error instanceof QuorumKVError)) {
    return { title: "Failed", detail, isForbidden: false, isRetryable: true };
  }
  const { code, outcome, details, retryable } = error;
  const isForbidden = code === "forbidden";
  const title =
    (details as Partial<ProblemBody>).title ??
    (code === "connection_failed" ? "No connection" : "Failed");
  const advice =
    outcome === "unknown"
      ? ". The change may have been applied, or may be applied later: read the current state first."
      : "";
  return {
    title: isForbidden ? "Not allowed" : title,
    detail: detail + advice,
    isForbidden,
    isRetryable: retryable,
  };
}
