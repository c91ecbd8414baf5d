import { constants } from "node:os";
import { Failure } from "../failure.ts";

const endingSignals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** `npx` passes on a signal that the terminal has sent already, so that it arrives twice. */
const repetitionMs = 1000;

/**
 * Runs something that must clean up at its end. The first signal that would end the program, such as that of
 * Ctrl-C, aborts `signal` instead. A later one ends the program at once.
 *
 * @param onInterrupt called at the first signal.
 */
export async function withInterruption<Result>(
  onInterrupt: (name: NodeJS.Signals) => void,
  run: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const interruption = new AbortController();
  const interrupt = (name: NodeJS.Signals): void => {
    if (interruption.signal.aborted) return;
    setTimeout(ignore, repetitionMs).unref();
    interruption.abort(
      new Failure("interrupted", 128 + constants.signals[name], `interrupted by ${name}`),
    );
    onInterrupt(name);
  };
  const ignore = (): void => {
    for (const name of endingSignals) process.off(name, interrupt);
  };
  for (const name of endingSignals) process.on(name, interrupt);
  try {
    return await run(interruption.signal);
  } finally {
    ignore();
  }
}

/** Runs something that a signal may end at once. Calls `cleanUp` before the signal takes its usual effect. */
export async function withCleanUpAtSignal(
  cleanUp: () => void,
  run: () => Promise<void>,
): Promise<void> {
  const end = (name: NodeJS.Signals): void => {
    try {
      cleanUp();
    } finally {
      ignore();
      endBySignal(name);
    }
  };
  const ignore = (): void => {
    for (const name of endingSignals) process.off(name, end);
  };
  for (const name of endingSignals) process.on(name, end);
  await run().finally(ignore);
}

/** A shell ends its script only if the signal itself has ended the program. */
export function endBySignal(name: NodeJS.Signals): void {
  try {
    process.kill(process.pid, name);
  } finally {
    // The first process of a container survives that signal.
    process.exit(128 + constants.signals[name]);
  }
}
