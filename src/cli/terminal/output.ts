import type { Command } from "commander";
import { rmSync } from "node:fs";
import { chmod, open, realpath, rename, stat } from "node:fs/promises";
import { exitCodes, Failure } from "../failure.ts";
import { toAscii } from "../../protocol/json/text.ts";
import type { Context } from "../context.ts";
import { escapeLines, type Output } from "../io.ts";
import { withCleanUpAtSignal } from "../temporary/interruption.ts";

export interface OutputOptions {
  readonly output?: string;
}

/** Adds the option for the path of `writeOutput`. */
export const addOutput = (command: Command): Command =>
  command.option(
    "-o, --output <file>",
    "write to a file, which replaces an earlier one only if it is complete",
  );

/**
 * Runs a command that writes to a file, or to standard output without a path or with `-`. A file that exists is
 * replaced only when the new one is complete.
 */
export async function writeOutput(
  context: Context,
  path = "-",
  run: (context: Context) => Promise<void>,
): Promise<void> {
  if (path === "-") return run(context);
  const write = (output: Output): Promise<void> => run(context.withOutput(output));
  const existing = await stat(path).catch(() => null);
  // A device or a pipe cannot be replaced.
  if (existing !== null && !existing.isFile()) return writeFile(path, existing.mode, write);
  const target = existing === null ? path : await realpath(path);
  const part = `${target}.${process.pid}.part`;
  const removePart = (): void => rmSync(part, { force: true });
  await withCleanUpAtSignal(removePart, async () => {
    await writeFile(part, existing?.mode, write);
    // The umask has limited the mode. Some file systems have no modes.
    if (existing !== null) await chmod(part, existing.mode).catch(() => {});
    await rename(part, target);
  }).catch((error: unknown) => {
    removePart();
    throw error;
  });
}

async function writeFile(
  path: string,
  mode: number | undefined,
  write: (output: Output) => Promise<void>,
): Promise<void> {
  const file = await open(path, "w", mode).catch((error: unknown) => {
    const message = `cannot write the file: ${(error as Error).message}`;
    throw new Failure("bad_file", exitCodes.failed, message, { cause: error });
  });
  try {
    // Each call continues where the previous one has ended.
    await write({ isTerminal: false, write: (data) => file.writeFile(data) });
    // Otherwise, a power failure after the renaming could leave an incomplete file.
    if ((await file.stat()).isFile()) await file.sync();
  } finally {
    await file.close();
  }
}

/**
 * Writes the text of an export in ASCII, and returns it. PowerShell changes all other characters when it
 * saves or passes on the output of a program.
 *
 * @throws TypeError if the bytes are not UTF-8.
 */
export async function* writeExport(
  output: Output,
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<string> {
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  for await (const chunk of chunks) {
    const text = toAscii(decoder.decode(chunk, { stream: true }));
    await output.write(output.isTerminal ? escapeLines(text) : text);
    yield text;
  }
}
