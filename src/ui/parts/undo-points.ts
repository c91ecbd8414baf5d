import { useState } from "preact/hooks";
import { readSetting, writeSetting } from "./settings.ts";

/** The change that a safety backup undoes. */
export interface Undone {
  /** Like "the deletion of shop". Missing in a point that release 0.14 has stored. */
  readonly action?: string;
  /** The namespace whose backup was restored. Its pages show the offer too. */
  readonly source?: string;
}

/** The way back from a deletion or a replacement of keys. */
export type WayBack =
  | (Undone & { readonly backup: string })
  /** `revision` is the last one before the deletion. */
  | { readonly prefix: string; readonly revision: number };

export type UndoPoint = WayBack & { readonly namespace: string; readonly timeMs: number };

export interface UndoPoints {
  /** The newest first. */
  readonly points: readonly UndoPoint[];
  /** Removes the points that have all fields of `old`, and adds `next`. */
  readonly replace: (old: Partial<UndoPoint>, next?: UndoPoint | null) => void;
}

const maxAgeMs = 7 * 86_400_000;

/** Keeps the undo points of a store in the browser, so that they survive a reload. */
export function useUndoPoints(url: string): UndoPoints {
  const name = `undo points of ${url}`;
  const read = (): UndoPoint[] | null =>
    JSON.parse(readSetting(() => localStorage, name) ?? "null") as UndoPoint[] | null;
  const [points, setPoints] = useState(() => read() ?? []);
  const isRecent = ({ timeMs }: UndoPoint): boolean => timeMs > Date.now() - maxAgeMs;
  const replace: UndoPoints["replace"] = (old, next) =>
    setPoints((shown) => {
      // Another tab may have added points.
      const kept = (read() ?? shown).filter((each) =>
        Object.entries(old).some(([field, value]) => each[field as keyof UndoPoint] !== value),
      );
      const all = (next ? [next, ...kept] : kept).filter(isRecent);
      writeSetting(() => localStorage, name, JSON.stringify(all));
      return all;
    });
  return { points: points.filter(isRecent), replace };
}
