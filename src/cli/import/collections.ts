/** Keeps an import from breaking the indexes of a collection that exists already. */
import { type ImportLine, keyOf } from "../../admin/import/lines.ts";
import type { Context } from "../context.ts";
import { BatchedIndexCheck } from "../namespace/collections.ts";

/** The most lines and characters that wait for their check. */
const maxWaiting = { lines: 10_000, characters: 8 * 1024 * 1024 };

/** Yields each line once its key has passed the check. */
export async function* withIndexCheck(
  context: Context,
  lines: AsyncIterable<ImportLine>,
  ignoreIndexes: boolean,
): AsyncGenerator<ImportLine> {
  const indexes = new BatchedIndexCheck(context, ignoreIndexes);
  for await (const group of groupsOf(lines)) {
    await indexes.check(group.map(keyOf));
    yield* group;
  }
}

/** Also yields the lines before a mistake in the file. */
async function* groupsOf(lines: AsyncIterable<ImportLine>): AsyncGenerator<ImportLine[]> {
  const waiting: ImportLine[] = [];
  let characters = 0;
  try {
    for await (const line of lines) {
      waiting.push(line);
      characters += line.text.length;
      if (waiting.length < maxWaiting.lines && characters < maxWaiting.characters) continue;
      yield waiting.splice(0);
      characters = 0;
    }
  } catch (error) {
    yield waiting;
    throw error;
  }
  yield waiting;
}
