/**
 * Shortens the output of wrangler, for `node --import`. Wrangler passes that option on to its own process, which keeps the
 * terminal. Its log levels are no alternative: they also hide the Worker's `console.log`. Its log file stays complete.
 */
import { isKillReport, withoutStoreModules } from "./noise.ts";

const { log, error } = console;

console.log = (...values: unknown[]): void =>
  log(...values.map((each) => (typeof each === "string" ? withoutStoreModules(each) : each)));

console.error = (...values: unknown[]): void => {
  const [text] = values;
  if (values.length !== 1 || typeof text !== "string" || !isKillReport(text)) error(...values);
};
