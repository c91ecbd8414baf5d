#!/usr/bin/env node
/** The command `quorumkv`. */
import { createInterface } from "node:readline";
import { isatty } from "node:tty";
import { checkNodeVersion } from "../cluster/node-version.ts";
import type { Output } from "./io.ts";

try {
  checkNodeVersion();
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exit(1);
}
// Everything else is loaded after the check, since it may fail in an older Node.js.
const { run } = await import("./run.ts");
const { endBySignal } = await import("./temporary/interruption.ts");

const toOutput = (stream: NodeJS.WriteStream): Output => ({
  isTerminal: stream.isTTY,
  write: (data) =>
    new Promise((resolve, reject) => {
      stream.write(data, (error) => (error ? reject(error) : resolve()));
    }),
});

function readLine(): Promise<string | null> {
  const lines = createInterface({ input: process.stdin, terminal: false });
  return new Promise((resolve) => {
    lines.once("close", () => resolve(null));
    lines.once("line", (line) => {
      resolve(line);
      lines.close();
    });
  });
}

// The program that reads the output has ended, for example `head`.
process.stdout.on("error", ({ code }: NodeJS.ErrnoException) => {
  if (code === "EPIPE") process.exit(141);
});

// Messages are lost when the terminal has ended, but the command may still have something to clean up.
process.stderr.on("error", () => {});
const stderr = toOutput(process.stderr);

let endingSignal: NodeJS.Signals | undefined;
process.exitCode = await run(process.argv.slice(2), {
  // Opened only when it is read, since a child process may need it.
  stdin: {
    isTerminal: isatty(0),
    readLine,
    [Symbol.asyncIterator]: () =>
      process.stdin[Symbol.asyncIterator]() as AsyncIterator<Uint8Array>,
  },
  stdout: toOutput(process.stdout),
  stderr: { ...stderr, write: (data) => stderr.write(data).catch(() => {}) },
  env: process.env,
  fetch: (url, init) => fetch(url, init),
  raiseAtEnd: (signal) => (endingSignal = signal),
});
if (endingSignal !== undefined) endBySignal(endingSignal);
