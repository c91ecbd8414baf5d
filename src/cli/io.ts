import { toAscii } from "../protocol/json/text.ts";

/** A stream that the program writes to. */
export interface Output {
  readonly isTerminal: boolean;
  /** Resolves when the stream accepts more. */
  write(data: string | Uint8Array): Promise<void>;
}

/** A stream that the program reads from. */
export interface StandardInput extends AsyncIterable<Uint8Array> {
  readonly isTerminal: boolean;
  /** Waits for a line that somebody types; null at the end of the input. */
  readLine(): Promise<string | null>;
}

/**
 * Formats JSON for a stream. People can read it on a terminal. Elsewhere it is ASCII, because PowerShell passes
 * text on in the code page of the console.
 */
export const formatJson = ({ isTerminal }: Output, value: unknown): string =>
  isTerminal ? escapeControls(JSON.stringify(value)) : toAscii(JSON.stringify(value));

/** The input and output of the program: standard streams, environment and network. */
export interface Io {
  readonly stdin: StandardInput;
  readonly stdout: Output;
  readonly stderr: Output;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly fetch: (url: string, init?: RequestInit) => Promise<Response>;
  /** Makes a signal that the command has caught end the program, after the command's last message. */
  readonly raiseAtEnd?: (signal: NodeJS.Signals) => void;
}

/** Controls a terminal, or changes the order in which it shows text. */
const controls = /[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu;

const shortEscapes: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Replaces control characters by escapes, as in JSON. */
export const escapeControls = (text: string): string =>
  text.replace(
    controls,
    (char) => shortEscapes[char] ?? `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

/** Escapes each line of a text. */
export const escapeLines = (text: string): string =>
  text
    .split(/(\r?\n|\t)/)
    .map((part, i) => (i % 2 === 1 ? part : escapeControls(part)))
    .join("");
