/** Rebuilds the keys of each revision from the responses to writes, and from the events of watches. */
import {
  type Answer,
  foundNoNamespace,
  type History,
  isOk,
  mayBeApplied,
  type WatchEvent,
} from "../history.ts";
import { lockKeys } from "../clients/values.ts";
import type { Row, Rows } from "../model.ts";
import { matches, show, type Shown, shownInJson } from "../shown.ts";
import { minute } from "../time.ts";
import { leaseLastsUntil } from "./expiry.ts";
import type { Write } from "./retries.ts";
import type { Step, Timeline } from "./timeline.ts";
import { endsUnsure } from "./unsure.ts";
import { checkApplied, effectsOf, explains } from "./writes.ts";

/** A restore continues after a multiple of this revision. */
const restoreJump = 100_000_000_000;

/** A rebuild continues at a multiple of this revision. */
const rebuildJump = 100_000_000_000_000;

/** The rows themselves, and the rows with each other value that writes with unknown outcomes can have left in one of them. */
const possibleStates = (rows: Rows): Rows[] => [
  rows,
  ...[...rows].flatMap(([key, row]) =>
    (row.guesses ?? []).map((value) => new Map(rows).set(key, { ...row, value })),
  ),
];

export class WriteOrder {
  readonly #timeline: Timeline;
  readonly #history: History;
  readonly #writes: readonly Write[];
  /** The fields of each row that reads and events have shown, by "key@revision". */
  readonly #hints = new Map<string, Shown>();
  /** The events of watches of all keys, also for revisions without any. */
  readonly #events = new Map<number, WatchEvent[]>();
  /** The writes with an unknown outcome that no revision has used yet. */
  readonly #unknown: Set<Write>;

  constructor(timeline: Timeline, writes: readonly Write[]) {
    const { history } = timeline;
    this.#timeline = timeline;
    this.#history = history;
    this.#writes = writes;
    this.#unknown = new Set(writes.filter(({ answer }) => answer === "unknown"));
    const hint = (key: string, shown: Shown): void => {
      const id = `${key}@${shown.revision}`;
      this.#hints.set(id, { ...this.#hints.get(id), ...shown });
    };
    for (const { result } of history.reads)
      if (result?.rows instanceof Map) for (const [key, shown] of result.rows) hint(key, shown);
    for (const { events, isForAllKeys, from, upTo } of history.watches) {
      for (const event of events) if (event.type === "put") hint(event.key, event);
      if (!isForAllKeys || from === null || upTo === null || upTo - from > 1e6) continue;
      const byRevision = Map.groupBy(events, ({ revision }) => revision);
      for (let revision = from + 1; revision <= upTo; revision++)
        if (!this.#events.has(revision)) this.#events.set(revision, byRevision.get(revision) ?? []);
    }
  }

  /** Adds a step for each revision to the timeline, and checks the writes that have changed keys. */
  fillTimeline(): void {
    const history = this.#history;
    const owners = Map.groupBy(this.#writes, ({ answer }) =>
      typeof answer === "object" && answer.hasChanged ? answer.revision : null,
    );
    // A deleted namespace has no leader's role, and its re-creation is a revision without changes.
    const deletions = new Set([
      ...history.calls.filter(foundNoNamespace).map(({ bookmark }) => bookmark),
      ...[...this.#events]
        .filter(([, { length }]) => length === 0)
        .map(([revision]) => revision - 1),
    ]);
    const lasts = new Map<number, number>();
    for (const { revision } of history.sightings) {
      const base = revision - (revision % restoreJump);
      lasts.set(base, Math.max(lasts.get(base) ?? 0, revision));
    }
    const steps = this.#timeline.steps;
    steps.push({ revision: 0, rows: new Map(), changed: [], cause: "creation", notBeforeMs: 0 });
    for (const [base, last] of [...lasts].sort(([a], [b]) => a - b))
      for (
        let revision = base > 0 && base % rebuildJump === 0 ? base : base + 1;
        revision <= last;
        revision++
      ) {
        const before = steps.at(-1)!;
        if (revision === base) {
          steps.push({
            rows: before.rows,
            notBeforeMs: before.notBeforeMs,
            revision,
            changed: [],
            cause: "rebuild",
          });
          continue;
        }
        const writes = owners.get(revision) ?? [];
        if (writes.length > 1)
          history.find(
            "order",
            `revision ${revision} has the writes ${show(writes.map((each) => each.last.name))}`,
          );
        const step =
          base % rebuildJump > 0 && revision === base + 1
            ? this.#restored(before, revision)
            : deletions.has(revision)
              ? this.#deleted(revision, writes)
              : this.#withoutEnded(this.#changed(before, revision, writes[0]), revision);
        const notBeforeMs = Math.max(before.notBeforeMs, step.notBeforeMs ?? 0);
        if (notBeforeMs > this.#timeline.seenMs(revision))
          history.find(
            "early",
            `revision ${revision} (${step.cause}) was seen ${notBeforeMs - this.#timeline.seenMs(revision)} ms too early`,
          );
        steps.push({ changed: [], rows: null, cause: "hidden", ...step, revision, notBeforeMs });
        for (const key of step.changed ?? []) this.#pinExpiry(key, step.rows?.get(key));
      }
  }

  /** Removes the unsure locks whose end an event shows. */
  #withoutEnded(step: Partial<Step>, revision: number): Partial<Step> {
    const { rows = null } = step;
    const ends = this.#events.get(revision)?.filter((event) => endsUnsure(rows, event)) ?? [];
    if (ends.length === 0) return step;
    const left = [...rows!].filter(([key]) => !ends.some((event) => event.key === key));
    return { ...step, rows: new Map(left) };
  }

  /** Narrows the expiry of a row to the time that a response has shown. */
  #pinExpiry(key: string, row: Row | undefined): void {
    const expiresMs = this.#hints.get(`${key}@${row?.revision}`)?.expiresMs;
    if (row?.expiry && typeof expiresMs === "number" && matches(row, { expiresMs }))
      row.expiry.least = row.expiry.most = expiresMs;
  }

  #restored(before: Step, revision: number): Partial<Step> {
    const { restores } = this.#history;
    const answered = restores.find(({ call }) => call.json?.revision === revision);
    const unknown = restores.filter(
      ({ call }) =>
        !isOk(call) &&
        mayBeApplied(call) &&
        call.beganMs <= this.#timeline.seenMs(revision) &&
        this.#timeline.knownBefore(call.began) < revision,
    );
    const restore = answered ?? unknown[0];
    if (restore === undefined)
      this.#history.find("order", `no restore explains revision ${revision}`);
    if (restore === undefined || (answered === undefined && unknown.length > 1))
      return { cause: "restore" };
    const { call, lines, source } = restore;
    const rows = new Map<string, Row>();
    const step = { cause: "restore", notBeforeMs: call.beganMs, source } as const;
    for (const line of lines) {
      const { value, metadata = null, expiresMs = null, lease = null } = shownInJson(line);
      if (lease !== null && line.lease_ttl === undefined) continue;
      if (expiresMs !== null && expiresMs <= call.beganMs) continue;
      // The import may or may not have skipped the key.
      if (
        expiresMs !== null &&
        expiresMs <= Math.max(call.endedMs, this.#timeline.seenMs(revision))
      )
        return step;
      const expiry = expiresMs === null ? null : { least: expiresMs, most: expiresMs };
      rows.set(line.key, {
        value: value!,
        metadata,
        revision,
        created: revision,
        version: 1,
        expiry,
        lease,
      });
    }
    for (const key of lockKeys) {
      const lock = this.#lockAtRestore(before, key, rows.get(key), revision);
      if (lock !== null) rows.set(key, lock);
    }
    return { ...step, rows };
  }

  /** Returns the held lock that a restore keeps. Nothing shows the last revisions before a restore, in which a lock can begin or end. */
  #lockAtRestore(
    before: Step,
    key: string,
    restored: Row | undefined,
    revision: number,
  ): Row | null {
    const seenMs = this.#timeline.seenMs(revision);
    const writes = [...(before.rows === null ? this.#writes : this.#unknown)].filter(
      ({ first }) => first.beganMs <= seenMs,
    );
    const operations = writes.flatMap(({ txn }) => txn.then);
    const puts = operations.flatMap((each) => (each.op === "put" && each.key === key ? each : []));
    const row = before.rows?.get(key);
    const value = [row, restored, ...puts].map((each) => each?.value).join(" ");
    const revisions = { revision, created: revision, version: 1 };
    const unsure = {
      value,
      metadata: null,
      expiry: null,
      lease: "?",
      ...revisions,
      isUnsure: true,
    };
    if (puts.length > 0) return unsure;
    if (row === undefined || row.lease === restored?.lease) return null;
    const mayBeReleased = operations.some((each) =>
      each.op === "revoke" ? each.lease === row.lease : each.op === "delete" && each.key === key,
    );
    const lastsUntilMs = leaseLastsUntil(this.#timeline, row.lease, revision);
    const isFirstRestore = row.created % restoreJump !== 1;
    const isAlive = isFirstRestore && lastsUntilMs > seenMs;
    return isAlive && !mayBeReleased ? { ...row, ...revisions } : unsure;
  }

  #deleted(revision: number, writes: readonly Write[]): Partial<Step> {
    const call = this.#history.deletions.find(
      (each) => mayBeApplied(each) && this.#timeline.knownBefore(each.began) < revision,
    );
    if (call === undefined || writes.length > 0)
      this.#history.find("order", `no deletion explains the empty revision ${revision}`);
    return { cause: "deletion", rows: new Map(), notBeforeMs: call?.beganMs ?? 0 };
  }

  #changed(before: Step, revision: number, write: Write | undefined): Partial<Step> {
    const history = this.#history;
    const { rows } = before;
    const events = this.#events.get(revision)?.filter((event) => !endsUnsure(rows, event));
    if (before.cause === "deletion") return { cause: "creation", rows };
    if (rows === null)
      return write === undefined
        ? {}
        : { cause: "write", notBeforeMs: write.first.beganMs, txn: write.txn };
    if (write !== undefined) {
      const effects = possibleStates(rows).flatMap((each) =>
        effectsOf(this.#timeline, each, write, revision),
      );
      const possible = effects.filter((each) => explains(each, write.answer as Answer));
      // An unsure lock may have counted for the limit of a deletion. Only the events tell which keys that has reached.
      const keys = events
        ?.map(({ key }) => key)
        .sort()
        .join();
      const shown = possible.find(({ changed }) => changed.join() === keys);
      const effect = shown ?? possible[0] ?? effects[0]!;
      const hasLimit = write.txn.then.some((each) => "limit" in each);
      const isVague =
        (write.txn.then[0]?.op === "revoke" && [...rows.values()].some((row) => row.guesses)) ||
        (hasLimit &&
          events === undefined &&
          new Set(possible.map(({ changed }) => changed.join())).size > 1);
      if (isVague) return { cause: "write" };
      checkApplied(this.#timeline, write, before, revision);
      if (!explains(effect, write.answer as Answer))
        history.find(
          "write",
          `${write.last.name} answers ${show(write.answer)}, not ${show({ ...effect, rows: undefined })}`,
        );
      return { ...effect, cause: "write", notBeforeMs: write.first.beganMs, txn: write.txn };
    }
    if (events === undefined) return {};
    if (events.every(({ type }) => type === "expire")) return this.#expired(rows, revision, events);
    return this.#guessWrite(before, revision, events);
  }

  #expired(before: Rows, revision: number, events: readonly WatchEvent[]): Partial<Step> {
    const rows = new Map(before);
    let notBeforeMs = 0;
    for (const { key } of events) {
      const { expiry = null, lease = null, guesses } = rows.get(key) ?? {};
      if (guesses === undefined) {
        if (expiry === null && lease === null)
          this.#history.find("expiry", `${key} cannot expire at revision ${revision}`);
        notBeforeMs = Math.max(
          notBeforeMs,
          expiry?.least ?? leaseLastsUntil(this.#timeline, lease, revision),
        );
      }
      rows.delete(key);
    }
    return { cause: "expiry", rows, changed: events.map(({ key }) => key).sort(), notBeforeMs };
  }

  /** Finds the write with an unknown outcome that has caused these events. Each can do so only once. */
  #guessWrite(before: Step, revision: number, events: readonly WatchEvent[]): Partial<Step> {
    const history = this.#history;
    const keys = events.map(({ key }) => key).sort();
    const fitting = (writes: Iterable<Write>) =>
      [...writes]
        .filter(({ first }) => first.beganMs <= this.#timeline.seenMs(revision))
        .flatMap((write) => {
          const effects = effectsOf(this.#timeline, before.rows!, write, revision);
          const effect = effects.find(({ changed }) => changed.join() === keys.join());
          return effect === undefined ? [] : Object.assign({ write }, effect);
        })
        .filter(({ rows }) =>
          events.every(({ type, key }) =>
            matches(rows.get(key), type === "put" ? this.#hints.get(`${key}@${revision}`)! : null),
          ),
        );
    const all = fitting(this.#unknown).filter(
      ({ write }) => this.#timeline.knownBefore(write.first.began) < revision,
    );
    const recent = all.filter(({ write }) => write.last.endedMs > before.notBeforeMs - minute);
    const found = recent.length > 0 ? recent : all;
    const [chosen] = found;
    if (chosen === undefined) {
      if ([...before.rows!.values()].some(({ guesses }) => guesses)) return {};
      const others = fitting(this.#writes).map(
        ({ write }) => `${write.last.name} ${show(write.answer)}`,
      );
      history.find(
        "order",
        `no write explains ${show(events.slice(0, 4))}; applied twice or against its outcome: ${others.slice(-3).join(", ")}`,
      );
      return {};
    }
    history.count("unknown outcomes that were applied");
    if (found.every(({ write }) => show(write.txn) === show(chosen.write.txn)))
      this.#unknown.delete(chosen.write);
    if (found.length === 1) checkApplied(this.#timeline, chosen.write, before, revision);
    const rows = new Map(chosen.rows);
    for (const key of found.length > 1 ? keys.filter((each) => rows.has(each)) : [])
      rows.set(key, { ...rows.get(key)!, guesses: found.map((each) => each.rows.get(key)!.value) });
    const notBeforeMs = Math.min(...found.map(({ write }) => write.first.beganMs));
    const isCertain = found.every(({ write }) => write.txn === chosen.write.txn);
    return {
      cause: "write",
      rows,
      changed: keys,
      notBeforeMs,
      ...(isCertain && { txn: chosen.write.txn }),
    };
  }
}
