/** The locks that a restore may have kept. Each stays unsure until an event ends it, or until the next acquisition. */
import type { WatchEvent } from "../history.ts";
import type { Effect, Row, Rows, Transaction } from "../model.ts";

/** The rows for each choice of the unsure locks: present, absent, or attached to the lease that a write revokes. */
export function statesOf(rows: Rows, { then: [first] }: Transaction): Rows[] {
  let states = [rows];
  for (const [key, row] of rows) {
    if (!row.isUnsure) continue;
    states = states.flatMap((state) => [
      state,
      new Map([...state].filter(([each]) => each !== key)),
      ...(first?.op === "revoke" ? [new Map(state).set(key, { ...row, lease: first.lease })] : []),
    ]);
  }
  return states;
}

/** Undoes the choice of `statesOf` in the effect of a write. */
export function keepUnsure(before: Rows, effect: Effect): Effect {
  const kept = new Map<string, Row>(
    [...before].filter(([key, row]) => row.isUnsure && (effect.rows.get(key) ?? row).isUnsure),
  );
  const changed = effect.changed.filter((key) => !kept.has(key));
  return { ...effect, rows: new Map([...effect.rows, ...kept]), changed };
}

/** True for the deletion or expiry of an unsure lock. No step lists that among its changes. */
export const endsUnsure = (before: Rows | null, { type, key }: WatchEvent): boolean =>
  type !== "put" && before?.get(key)?.isUnsure === true;
