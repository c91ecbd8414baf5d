import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Connection } from "../../../client/connection.ts";
import { formatCount } from "../../model/format.ts";
import { formatRoute, type KeysRoute } from "../../model/route.ts";
import { Failure } from "../../parts/failure.tsx";
import { KeyText } from "../../parts/text.tsx";
import { maxFound, type SearchProgress, searchKeys } from "../../store/search.ts";

interface SearchProps {
  readonly connection: Connection;
  readonly route: KeysRoute;
  /** The prefixes that the token can read. */
  readonly roots: readonly string[];
  readonly text: string;
}

/** Finds keys that contain a text anywhere. This reads all keys, so it starts only on request. */
export function Search({ connection, route, roots, text }: SearchProps): VNode {
  const [progress, setProgress] = useState<SearchProgress | null>(null);
  const [state, setState] = useState<"idle" | "running" | "stopped" | "done">("idle");
  const [error, setError] = useState<unknown>(null);
  useEffect(() => {
    if (state !== "running") return undefined;
    const ending = new AbortController();
    searchKeys(connection, { roots, text }, setProgress, ending.signal).then(
      () => setState("done"),
      (reason: unknown) => {
        if (ending.signal.aborted) return;
        setError(reason);
        setState("stopped");
      },
    );
    return () => ending.abort();
  }, [state === "running"]);
  return (
    <div class="search">
      {state === "idle" ? (
        <button type="button" onClick={() => setState("running")}>
          Find “<KeyText text={text} />” anywhere in keys
        </button>
      ) : null}
      {state === "running" ? (
        <button type="button" onClick={() => setState("stopped")}>
          Stop searching
        </button>
      ) : null}
      <Failure error={error} />
      {progress === null ? null : (
        <>
          <p class="hint" role="status">
            {progress.found.length === maxFound ? "The first " : ""}
            {formatCount(progress.found.length, "result")} in {formatCount(progress.read, "key")}
            {state === "stopped" && ". The search stopped before the last key."}
          </p>
          <ul class="results">
            {progress.found.map((key) => (
              <li key={key}>
                <a href={formatRoute({ ...route, key })}>
                  <KeyText text={key} />
                </a>
              </li>
            ))}
          </ul>
        </>
      )}
    </div>
  );
}
