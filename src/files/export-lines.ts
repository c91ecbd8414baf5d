import { InvalidFile } from "./invalid-file.ts";
import { outlineObject } from "./json/outline.ts";
import { describeStrayText } from "./json/stray-text.ts";
import type { ImportSummary } from "./report/report.ts";
import { type FileLine, splitLines } from "./text/lines.ts";

/** Returns the lines of an export that a program such as jq has put into an array. */
export async function* toExportLines(elements: AsyncIterable<string>): AsyncGenerator<string> {
  // JSON has line ends only between its tokens.
  for await (const element of elements) yield `${element.replaceAll(/[\r\n]/g, " ")}\n`;
}

export async function* readExport(
  texts: AsyncIterable<string>,
  report: ImportSummary,
): AsyncGenerator<FileLine> {
  let isFirst = true;
  for await (const line of splitLines(texts)) {
    if (isFirst) checkFirstLine(line);
    if (typeof line.text === "string") checkLine(line.text, line.place);
    isFirst = false;
    addKeyOf(line.text, report);
    yield line;
  }
}

function checkFirstLine({ text, place }: FileLine): void {
  if (typeof text !== "string" || outlineObject(text).end === text.trimEnd().length) return;
  throw new InvalidFile(
    `${place}: is not one JSON object: an export has an object in each line, as from jq -c, and the line ends LF or CRLF`,
  );
}

/** Only text around the object is reported here. The store parses the line, and finds other mistakes. */
function checkLine(line: string, place: string): void {
  const text = line.trim();
  const mistake = text.startsWith("{") && text.endsWith("}") ? null : describeStrayText(text);
  if (mistake !== null) throw new InvalidFile(`${place}: ${mistake}`);
}

/** Reports the key of a line that is passed on without being parsed. */
export function addKeyOf(line: FileLine["text"], report: ImportSummary): void {
  const start = typeof line === "string" ? line : line.start;
  const [, text] = /"key"\s*:\s*("(?:[^"\\]|\\.)*")/.exec(start) ?? [];
  try {
    if (text !== undefined) report.addKey(JSON.parse(text) as string);
  } catch {
    // The store reports the mistake.
  }
}
