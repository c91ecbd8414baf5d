import type { VNode } from "preact";
import { toVisibleParts } from "../model/characters.ts";

/** Shows a key or a part of it, with its invisible characters. */
export const KeyText = ({ text }: { readonly text: string }): VNode => (
  <bdi class="key-text">
    {toVisibleParts(text).map((part) =>
      part.isEscape ? <span class="escape">{part.text}</span> : part.text,
    )}
  </bdi>
);

/** Shows the commands in the store's advice as code. Other backticks can belong to a key, and stay. */
export const withCommands = (advice: string): (VNode | string)[] =>
  advice
    .split(/`((?:npx|quorumkv|wrangler) [^`]+)`/)
    .map((part, i) => (i % 2 === 0 ? part : <code>{part}</code>));
