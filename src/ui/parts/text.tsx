import type { VNode } from "preact";
import { toVisibleParts, toVisibleText } from "../model/characters.ts";

/** Shows a key or a part of it, with its invisible characters. */
export const KeyText = ({ text }: { readonly text: string }): VNode => (
  <bdi class="key-text">
    {toVisibleParts(text).map((part) =>
      part.isEscape ? <span class="escape">{part.text}</span> : part.text,
    )}
  </bdi>
);

/** Warns of invisible characters in a field with a prefix on each line. They can be meant, so they are not removed. */
export function UnclearPrefixes({ lines }: { readonly lines: string }): VNode | null {
  const unclear = lines.split("\n").find((line) => toVisibleText(line) !== line);
  return unclear === undefined ? null : (
    <p class="hint warning" role="status">
      The prefix <KeyText text={unclear} /> has a space or an invisible character. It matches only
      keys that have it too.
    </p>
  );
}

/** Shows the commands in the store's advice as code. Other backticks can belong to a key, and stay. */
export const withCommands = (advice: string): (VNode | string)[] =>
  advice
    .split(/`((?:npx|quorumkv|wrangler) [^`]+)`/)
    .map((part, i) => (i % 2 === 0 ? part : <code>{part}</code>));
