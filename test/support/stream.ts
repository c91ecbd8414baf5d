/** `ReadableStream.from`, which the types of Workers lack. */
export function streamOf(chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): ReadableStream {
  return (ReadableStream as unknown as { from: typeof streamOf }).from(chunks);
}

/** Reads a response that must break, and returns the JSON of its last line. Calls `meanwhile` after each chunk. */
export async function lastLineBeforeBreak(
  { body }: Response,
  meanwhile: () => unknown = () => {},
): Promise<unknown> {
  let text = "";
  try {
    for await (const chunk of body as AsyncIterable<Uint8Array>) {
      text += new TextDecoder().decode(chunk);
      await meanwhile();
    }
  } catch {
    return JSON.parse(text.trimEnd().split("\n").at(-1)!);
  }
  throw new Error("the response has ended normally");
}

/** True for a streamed list or export whose last line says that it has failed. */
export const endsWithError = (text: string): boolean => /\{"done":false,"error":.*\n$/.test(text);

/** Reads a streamed list or export, also one that breaks after it has named the cause. */
export async function readLines({ body }: Response): Promise<string> {
  let text = "";
  try {
    for await (const chunk of (body ?? []) as AsyncIterable<Uint8Array>)
      text += new TextDecoder().decode(chunk);
  } catch (error) {
    if (!endsWithError(text)) throw error;
  }
  return text;
}
