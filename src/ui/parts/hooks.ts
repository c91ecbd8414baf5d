import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { QuorumKVError } from "../../client/error.ts";
import { pause } from "../../client/time.ts";
import { useApp } from "./context.ts";

export interface Loaded<T> {
  /** The last result; null before the first one. */
  readonly data: T | null;
  /** The error of the last attempt; null if it succeeded. */
  readonly error: unknown;
  readonly isLoading: boolean;
  readonly reload: () => void;
}

/**
 * Loads data, and loads it again when an input changes. The last result stays until the next one, unless the load for
 * new inputs fails: it would pass for their result.
 *
 * A view that reads `error` must show it. For any other view, `LoadFailure` does, so no failure looks like an empty result.
 *
 * @param isEnabled false to load nothing at present.
 */
export const useLoad = <T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  isEnabled = true,
): Loaded<T> => useReport(useResult(load, inputs, isEnabled));

function useResult<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  isEnabled: boolean,
): Loaded<T> {
  const [state, setState] = useState<Omit<Loaded<T>, "reload"> & { readonly question?: object }>({
    data: null,
    error: null,
    isLoading: true,
  });
  const [attempt, setAttempt] = useState(0);
  /** Identifies the present inputs. */
  const question = useMemo(() => ({}), inputs);
  useEffect(() => {
    if (!isEnabled) return undefined;
    const ending = new AbortController();
    const finish = (next: Parameters<typeof setState>[0]): unknown =>
      ending.signal.aborted || setState(next);
    setState((last) => ({ ...last, isLoading: true }));
    load(ending.signal).then(
      (data) => finish({ data, error: null, isLoading: false, question }),
      (error: unknown) =>
        finish((last) => {
          const data = last.question === question ? last.data : null;
          return { data, error, isLoading: false, question };
        }),
    );
    return () => ending.abort();
  }, [question, attempt, isEnabled]);
  const reload = (): void => setAttempt((last) => last + 1);
  useRetry(state.isLoading ? null : state.error, reload);
  return { ...state, reload };
}

/** Hands a failure to the page if the view has not read `error`. A refusal, such as 403 or 404, is an answer and no failure. */
function useReport<T>({ error, ...loaded }: Loaded<T>): Loaded<T> {
  const { setFailedLoads } = useApp();
  const isRead = useRef(false);
  useEffect(() => {
    const isRefusal = error instanceof QuorumKVError && [403, 404].includes(error.status);
    if (error === null || isRead.current || isRefusal) return undefined;
    const failed = { error, reload: loaded.reload };
    setFailedLoads((all) => [...all, failed]);
    return () => setFailedLoads((all) => all.filter((each) => each !== failed));
  }, [error]);
  return {
    ...loaded,
    get error() {
      isRead.current = true;
      return error;
    },
  };
}

/** The pause after a failed attempt, in ms. */
const retryMs = 2000;

/** Retries a read after an error that can pass, while somebody uses the page. */
export function useRetry(error: unknown, retry: () => void): void {
  const { isActive } = useApp();
  useEffect(() => {
    if (!isActive || !(error instanceof QuorumKVError) || !error.retryable) return undefined;
    const timer = setTimeout(retry, retryMs);
    return () => clearTimeout(timer);
  }, [error, isActive]);
}

/**
 * Loads data repeatedly while `isActive`, until an error that no retry can solve.
 *
 * @param timing `intervalMs` is the pause after each response; null to load only when an input changes.
 */
export function usePolling<T>(
  load: (signal: AbortSignal) => Promise<T>,
  { intervalMs, isActive }: { readonly intervalMs: number | null; readonly isActive: boolean },
  inputs: readonly unknown[],
): Loaded<T> {
  const loaded = useResult(load, inputs, isActive);
  const { isLoading, reload, error } = loaded;
  // Such as a missing permission.
  const isFinal = error instanceof QuorumKVError && !error.retryable;
  useEffect(() => {
    if (!isActive || isLoading || isFinal || intervalMs === null) return undefined;
    const timer = setTimeout(reload, intervalMs);
    return () => clearTimeout(timer);
  }, [isActive, isLoading, intervalMs]);
  return useReport(loaded);
}

/** Returns a value once it has not changed for a while, such as the text of a search field. */
export function useSettled<T>(value: T, delayMs: number): T {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const ending = new AbortController();
    pause(delayMs, ending.signal).then(
      () => setSettled(value),
      () => {},
    );
    return () => ending.abort();
  }, [value, delayMs]);
  return settled;
}

export interface Action<Args extends readonly unknown[]> {
  readonly run: (...args: Args) => void;
  readonly isRunning: boolean;
  readonly error: unknown;
}

/** Runs an action at a time, and keeps its error. */
export function useAction<Args extends readonly unknown[]>(
  act: (...args: Args) => Promise<void>,
): Action<Args> {
  const [error, setError] = useState<unknown>(null);
  const [isRunning, setRunning] = useState(false);
  const isMounted = useRef(true);
  useEffect(() => () => void (isMounted.current = false), []);
  const run = async (...args: Args): Promise<void> => {
    setRunning(true);
    setError(null);
    try {
      await act(...args);
    } catch (reason) {
      if (isMounted.current) setError(reason);
    }
    if (isMounted.current) setRunning(false);
  };
  return { run: (...args) => void (isRunning || run(...args)), isRunning, error };
}
