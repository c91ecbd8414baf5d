import { type Jurisdiction, namespacePattern } from "../../protocol/limits.ts";
import type { Problem } from "../../base/problem.ts";
import { quoteValue } from "../../protocol/json/quote.ts";
import { errorCodes, problemWithCode } from "./errors.ts";

/** The longest title of Workers KV. */
const maxTitleChars = 512;

/** @throws Problem if the text cannot be a title. */
export function checkTitle(title: string): string {
  if (title !== "" && title.length <= maxTitleChars && title.isWellFormed()) return title;
  throw invalidTitle(`title must have 1 to ${maxTitleChars} characters, not ${quoteValue(title)}`);
}

/**
 * Returns the name of the namespace to create for a title: the title itself if it is a valid name, and
 * otherwise in lower case, with hyphens for other characters.
 */
export function toNamespace(title: string, jurisdiction: Jurisdiction | null): string {
  checkTitle(title);
  if (jurisdiction === null && namespacePattern.test(title)) return title;
  const name = title
    .toLowerCase()
    .replaceAll(/[^a-z0-9_]+/g, "-")
    .replace(/^[-_]+/, "")
    .replace(/[-_]+$/, "");
  const namespace = jurisdiction === null ? name : `${jurisdiction}.${name}`;
  if (namespacePattern.test(namespace)) return namespace;
  const accepted = "1 to 63 letters from a to z or digits, which make up the id";
  throw invalidTitle(`title must have ${accepted}, not ${quoteValue(title)}`);
}

const invalidTitle = (detail: string): Problem =>
  problemWithCode("bad_body", errorCodes.title, detail);
