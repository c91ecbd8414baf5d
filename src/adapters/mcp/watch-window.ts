/**
 * An open watch keeps a Node process alive. Watches in the background therefore run in windows: all of them close
 * together after `openMs`, and open again `gapMs` later. A process that has no other work exits in that gap.
 */

const openMs = 10_000;
/** Node connects again after an aborted request, and that connection must be idle before the gap ends. */
const gapMs = 500;

export type Timer = ReturnType<typeof setTimeout>;

/** Starts a timer that does not keep a Node process alive. */
export function startUnref(callback: () => void, ms: number): Timer {
  const timer = setTimeout(callback, ms);
  (timer as { readonly unref?: () => void }).unref?.();
  return timer;
}

export interface WatchWindow {
  /** Calls a function when the watches must close, or at once during the gap. */
  onClose(close: () => void): void;
  /** Resolves when the next window can begin. */
  readonly over: Promise<void>;
}

let current: WatchWindow | null = null;

export function isWorker(): boolean {
  const { navigator } = globalThis as { readonly navigator?: { readonly userAgent?: string } };
  return navigator?.userAgent === "Cloudflare-Workers";
}

/** Returns null in a Worker, which has no process to end, and a limit on its subrequests. */
export function currentWindow(): WatchWindow | null {
  if (isWorker()) return null;
  current ??= openWindow();
  return current;
}

function openWindow(): WatchWindow {
  let waiting: (() => void)[] | null = [];
  startUnref(() => {
    for (const close of waiting!) close();
    waiting = null;
  }, openMs);
  const over = new Promise<void>((resolve) => {
    startUnref(() => {
      current = null;
      resolve();
    }, openMs + gapMs);
  });
  return { onClose: (close) => (waiting ? void waiting.push(close) : close()), over };
}
