import { escapeControls } from "../io.ts";

/** Text that no shell interprets. */
const plain = /^[\w/][\w/:.-]*$/;

const isControl = (char: string): boolean => escapeControls(char) !== char;

/**
 * Formats an option for a command that the user can paste into a shell: PowerShell on Windows, and bash or
 * zsh elsewhere. The result has no control characters.
 */
export function quoteOption(
  name: string,
  value: string,
  platform: NodeJS.Platform = process.platform,
): string {
  const quote = platform === "win32" ? quoteForPowerShell : quoteForPosix;
  // As an argument of its own, the value could be taken for an option.
  if (value.startsWith("-")) return quote(`${name}=${value}`);
  return `${name} ${plain.test(value) ? value : quote(value)}`;
}

function quoteForPosix(text: string): string {
  const quoted = text.replace(/[^]/gu, (char) => {
    // fish interprets a backslash also between single quotes.
    if (char === "'" || char === "\\") return `'\\${char}'`;
    if (!isControl(char)) return char;
    const bytes = Array.from(
      new TextEncoder().encode(char),
      (byte) => `\\x${byte.toString(16).padStart(2, "0")}`,
    );
    return `'$'${bytes.join("")}''`;
  });
  return `'${quoted}'`;
}

/** PowerShell also takes typographic quotes for quotes. */
function quoteForPowerShell(text: string): string {
  if (escapeControls(text) === text) return `'${text.replace(/['\u2018-\u201b]/g, "$&$&")}'`;
  const quoted = text.replace(/[^]/gu, (char) => {
    if (isControl(char)) return `$([char]${char.charCodeAt(0)})`;
    return /["`$\u201c-\u201e]/.test(char) ? `\`${char}` : char;
  });
  return `"${quoted}"`;
}
