import { findProgram } from "./program.ts";

const { TEST_BROWSER, TEST_FIREFOX } = process.env;

/**
 * The path of Chromium; null if there is none. CI names it in this variable, so that no test can be left
 * out there.
 */
export const browserPath = findProgram(TEST_BROWSER ?? "chromium") ?? TEST_BROWSER ?? null;

/** The path of Firefox; null if there is none. */
export const firefoxPath = findProgram(TEST_FIREFOX ?? "firefox-esr") ?? TEST_FIREFOX ?? null;

/** Chromium does not start as root with its sandbox, and users of other accounts keep it. */
export const hasSandbox = process.getuid?.() !== 0;

/** Keeps Chromium from contacting other hosts. */
export const quietFlags = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
] as const;
