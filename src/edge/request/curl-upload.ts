import { Problem } from "../../base/problem.ts";

const remedy = "send the file itself, with curl --data-binary @FILE";

/**
 * Reads a file that a client uploads. `curl -d @FILE` removes its line breaks, and `curl -F` wraps it in a form.
 * Errors then name the right option, since they would mislead otherwise.
 *
 * @param read reads the file.
 * @param isEmpty true for the result of a file without data, which a table in one line seems to be.
 */
export async function readUploadedFile<Result>(
  headers: Headers,
  chunks: AsyncIterable<Uint8Array>,
  read: (chunks: AsyncIterable<Uint8Array>) => Promise<Result>,
  isEmpty: (result: Result) => boolean,
): Promise<Result> {
  const contentType = headers.get("Content-Type") ?? "";
  if (/^multipart\/form-data\b/i.test(contentType)) {
    return read(chunks).catch((error: unknown) => {
      throw withAdvice(error, `the body is a form, as from curl -F: ${remedy}`);
    });
  }
  if (!/^application\/x-www-form-urlencoded\b/i.test(contentType)) return read(chunks);
  const lines = new LineCheck(chunks);
  const advice = `curl -d @FILE removes all line breaks: ${remedy}`;
  const result = await read(lines).catch((error: unknown) => {
    throw lines.isTextInOneLine ? withAdvice(error, advice) : error;
  });
  if (lines.isTableInOneLine && isEmpty(result)) {
    throw new Problem("bad_body", `the file has only one line, and no keys; ${advice}`);
  }
  return result;
}

function withAdvice(error: unknown, advice: string): unknown {
  if (!(error instanceof Problem) || error.code !== "bad_body") return error;
  return new Problem(error.code, `${error.message}; ${advice}`, error);
}

/** Passes the chunks of a file on, and notes whether it has lines. */
class LineCheck implements AsyncIterable<Uint8Array> {
  readonly #chunks: AsyncIterable<Uint8Array>;
  #firstByte: number | undefined;
  #hasLineBreak = false;

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#chunks = chunks;
  }

  get isTextInOneLine(): boolean {
    return this.#firstByte !== undefined && !this.#hasLineBreak;
  }

  /** JSON needs no line breaks. */
  get isTableInOneLine(): boolean {
    return this.isTextInOneLine && this.#firstByte !== 0x5b && this.#firstByte !== 0x7b;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for await (const chunk of this.#chunks) {
      this.#firstByte ??= chunk[0];
      this.#hasLineBreak ||= chunk.includes(0x0a);
      yield chunk;
    }
  }
}
