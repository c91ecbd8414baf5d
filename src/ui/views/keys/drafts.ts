import { useState } from "preact/hooks";
import { useApp } from "../../parts/context.ts";

/**
 * The changes that are not saved yet, by token, namespace and key. They survive a look at another page and a
 * sign-out. The browser asks before it closes a page that has some.
 */
const drafts = new Map<string, unknown>();

type SetDraft<T> = (draft: T | null) => void;

/**
 * Returns a draft, a function that changes and keeps it, and one that only shows a draft without changes.
 *
 * @param key null for the new key of the namespace.
 */
export function useDraft<T>(
  namespace: string,
  key: string | null,
): [T | null, SetDraft<T>, SetDraft<T>] {
  const id = JSON.stringify([useApp().store.token, namespace, key]);
  const [draft, show] = useState((drafts.get(id) ?? null) as T | null);
  const keep: SetDraft<T> = (next) => {
    if (next === null) drafts.delete(id);
    else drafts.set(id, next);
    show(next);
  };
  return [draft, keep, show];
}

/** Asks before another draft replaces one with changes. */
export const mayDiscard = (draft: unknown): boolean =>
  ![...drafts.values()].includes(draft) || confirm("Discard your unsaved change?");

addEventListener("beforeunload", (event) => {
  if (drafts.size > 0) event.preventDefault();
});
