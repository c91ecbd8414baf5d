import {
  type ClientCommand,
  type Command,
  type Expiry,
  type NewValue,
  type TransactionOperation,
  uploadPartBytes,
} from "../../../src/kv/command.ts";
import type { Condition } from "../../../src/kv/condition.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import type { Random } from "../../../src/raft/random.ts";
import { type StateMachineHarness, utf8 } from "./state-machine-harness.ts";

type Draft = ClientCommand extends infer T
  ? T extends ClientCommand
    ? Omit<T, "requestId" | "floor"> & { readonly requestId?: string }
    : never
  : never;

/** A restore in progress. */
interface Session {
  readonly restore: string;
  id: string;
  piece: number;
  /** The number of keys in this piece. */
  staged: number;
  /** The number of keys in the earlier pieces. */
  total: number;
}

/**
 * Draws log entries with all kinds of commands, for the tests of the storage. It must draw everything that the service
 * sends: test/replica/storage/command-shapes.slow.test.ts compares the two.
 */
export class CommandGenerator {
  readonly counts: Record<string, number> = {};
  readonly #random: Random;
  readonly #twin: StateMachineHarness;
  #nowMs = 1000;
  #requests = 0;
  #drafts = 0;
  readonly #old: Command[] = [];
  #session: Session | null = null;
  /** The commands that each slow upload has yet to send. */
  readonly #uploads: readonly Draft[][] = [[], []];

  /** @param twin a state machine to which the caller applies the entries, so that later commands fit its state. */
  constructor(random: Random, twin: StateMachineHarness) {
    this.#random = random;
    this.#twin = twin;
  }

  /** Returns a tick and the commands of this many requests. */
  nextEntry(requests: number): Command[] {
    const drafts = Array.from({ length: requests }, () => this.#draw()).flat();
    this.#nowMs += this.#random.between(0, this.#chance(20) ? 100_000 : 1500);
    const { sequence } = this.#twin.state;
    const identify = (draft: Draft): Command => ({
      requestId: `r${this.#requests++}`,
      floor: sequence,
      ...draft,
    });
    const commands: Command[] = [
      {
        type: "tick",
        nowMs: this.#nowMs,
        ...(this.#chance(20) ? { leaseGraceMs: 5000 } : {}),
        ...(this.#chance(10) && { keys: [this.#key()] }),
      },
      ...drafts.map(identify),
    ];
    if (this.#chance(10) && this.#old.length > 0) commands.push(this.#pick(this.#old));
    if (this.#chance(100))
      commands.push({ type: "advance", revision: this.#twin.state.revision + 3 });
    this.#old.push(...commands.slice(1).filter((each) => "requestId" in each));
    if (this.#old.length > 50) this.#old.splice(0, 20);
    return commands;
  }

  /** Ends the retries of all earlier requests. */
  forgetRequests(): void {
    this.#old.length = 0;
  }

  #draw(): Draft[] {
    const id = `${this.#drafts++}`;
    if (this.#chance(5)) return this.#continueUpload(id);
    const drafts = this.#drawPlain(id);
    if (!this.#chance(5)) return drafts;
    const number = this.#random.between(0, 6);
    const name = `i${number}`;
    // A key that the leader adds has an empty fingerprint.
    const fingerprint = this.#chance(4) ? "other" : number === 0 ? "" : name;
    const digest = number % 2 === 1 && { digest: `digest of ${fingerprint}` };
    const idempotency = { name, fingerprint, ...digest };
    this.#count("idempotent");
    const recordLimits = { count: this.#pick([3, 1000]), bytes: 1e6, responseBytes: 1e6 };
    const fields = { idempotency, ...this.#maybe({ recordLimits }) };
    return drafts.map((draft) => Object.assign(draft, fields));
  }

  #key(): string {
    return this.#chance(3)
      ? "hot"
      : `${this.#pick(["k", "\uFEFFk", "k\0", "n"])}${this.#random.between(0, 9)}`;
  }

  #expiry(): { readonly expiry?: Expiry } {
    const leases = this.#twin.storage.state.leases.listByPrefix("");
    if (leases.length > 0 && this.#chance(2))
      return { expiry: { type: "lease", lease: this.#pick(leases) } };
    if (this.#chance(6))
      return {
        expiry: { type: "at", expiresMs: this.#nowMs + this.#random.between(-500, 60_000) },
      };
    if (this.#chance(2))
      return { expiry: { type: "ttl", ttlMs: this.#random.between(500, 60_000) } };
    return {};
  }

  #condition(key: string): Condition {
    const row = this.#twin.row(key);
    const bounds = { ...this.#maybe({ min: 1 }), ...this.#maybe({ max: 3 }) };
    return this.#pick<Condition>([
      { type: "revision", revision: row?.modRevision ?? 1 },
      { type: "created", revision: row?.createRevision ?? 1 },
      { type: "exists" },
      { type: "absent" },
      { type: "value", value: row?.value ?? new Uint8Array() },
      { type: "range", of: this.#pick(["revision", "created", "version", "value"]), ...bounds },
    ]);
  }

  /** A value, which may be empty or long, and its attributes. */
  #content(text: string, longRepeats: number): Omit<NewValue, "expiry"> {
    return {
      value: utf8(text.repeat(this.#chance(6) ? this.#pick([0, longRepeats, longRepeats]) : 1)),
      contentType: this.#chance(3) ? "text/plain" : null,
      ...(this.#chance(5) ? { metadata: `{"id":${this.#drafts}}` } : {}),
    };
  }

  /**
   * Sends the next command of one of two slow uploads. Empty parts keep an upload alive until the real part replaces
   * them. Some uploads are discarded meanwhile, and their next part begins them again.
   */
  #continueUpload(id: string): Draft[] {
    const steps = this.#pick(this.#uploads);
    if (steps.length > 0) return [steps.shift()!];
    const upload = `slow ${id}`;
    const parts = [
      ...(this.#chance(5) ? [new Uint8Array(uploadPartBytes).fill(this.#drafts)] : []),
      utf8(id),
    ];
    const size = parts.reduce((sum, { byteLength }) => sum + byteLength, 0);
    const stage = (number: number, data: Uint8Array): Draft => ({
      type: "stage",
      upload,
      part: number,
      data,
    });
    // The edge sends several parts at once, so a later one can arrive first.
    for (const [number, data] of this.#chance(2)
      ? [...parts.entries()]
      : [...parts.entries()].toReversed()) {
      for (let left = this.#random.between(0, 2); left > 0; left--)
        steps.push(stage(number, new Uint8Array()));
      if (this.#chance(6)) steps.push(discard(upload));
      steps.push(stage(number, data));
    }
    const content = { ...this.#content("", 0), ...largeValue(upload, size), ...this.#expiry() };
    const key = this.#key();
    steps.push({
      type: "put",
      key,
      ...content,
      ...(this.#chance(5) && { condition: this.#condition(key) }),
    });
    return [steps.shift()!];
  }

  #range(): { from: string; to: string | null } {
    return this.#pick([
      allKeys,
      { from: "k2", to: "k7" },
      { from: "n", to: null },
      { from: "m", to: "m\uffff" },
    ]);
  }

  #operation(id: string): TransactionOperation {
    const key = this.#key();
    const content = this.#content(`tx ${id};`, 100);
    switch (this.#random.between(0, 7)) {
      case 0:
        return { type: "get", key };
      case 1:
      case 2:
        return { type: "put", key, ...content, ...this.#expiry() };
      case 3:
        return { type: "delete", key };
      case 4:
        return this.#chance(3)
          ? { type: "deleteRange", range: this.#range() }
          : { type: "get", key };
      case 5:
        return {
          type: "increment",
          key: `n${this.#random.between(0, 3)}`,
          by: this.#random.between(-5, 5),
        };
      case 6:
        return {
          type: "limitedIncrement",
          key: `n${this.#random.between(0, 3)}`,
          by: 1,
          ...this.#maybe({ min: -5 }),
          ...this.#maybe({ max: 5 }),
          ...this.#maybe({ ttlMs: 3000 }),
        };
      default:
        return { type: "touch", key, ...this.#expiry() };
    }
  }

  #drawPlain(id: string): Draft[] {
    const key = this.#key();
    const { storage } = this.#twin;
    const row = storage.state.table.get(key);
    const leases = storage.state.leases.listByPrefix("");
    const lease = leases.length === 0 ? "none" : this.#pick(leases);
    const content = this.#content(`value ${id};`, 400);
    const hasDatedId = this.#maybe({ hasDatedId: true } as const);
    const token = row?.createRevision ?? 1;
    const [lock, holder] = [`L${key.length}`, this.#chance(2) ? null : `h${id}`];
    const kind = this.#random.between(0, 69);
    if (kind < 12) return [{ type: "put", key, ...content, ...this.#expiry() }];
    if (kind < 15)
      return [
        {
          type: "put",
          key,
          ...content,
          condition: this.#condition(key),
        },
      ];
    if (kind < 20)
      return [part(id), { type: "put", key, ...content, ...largeValue(id), ...this.#expiry() }];
    if (kind < 30) {
      const operations = Array.from({ length: this.#random.between(1, 5) }, () =>
        this.#operation(id),
      );
      // No client can name the empty key. Appends and the barriers of imports use it, and store nothing under it.
      if (key === "n9")
        operations.push({ type: "increment", key: "", by: 1 }, { type: "delete", key: "" });
      return [
        {
          type: "transaction",
          if: this.#chance(4) ? [] : [{ key, condition: this.#condition(key) }],
          then: operations,
          else: operations.slice(1),
        },
      ];
    }
    if (kind < 34)
      return [{ type: "delete", key, ...(this.#chance(4) && { condition: this.#condition(key) }) }];
    if (kind < 36)
      return [{ type: "deleteRange", range: this.#range(), limit: this.#pick([1, 3, 1000]) }];
    if (kind < 39)
      return [{ type: "grant", ttlMs: this.#random.between(500, 50_000), ...hasDatedId }];
    if (kind < 41) return [{ type: "keepAlive", lease }];
    if (kind < 42) return [{ type: "revoke", lease }];
    if (kind < 45) return [{ type: "acquireLock", key, ...content, ttlMs: 4000, lock, holder }];
    if (kind < 47) return [{ type: "renewLock", key, token, keepsOtherKeys: this.#chance(2) }];
    if (kind < 49)
      return [{ type: "releaseLock", key, token, lock, keepsOtherKeys: this.#chance(2) }];
    if (kind < 50) return [{ type: "lock", key, ttlMs: 4000, ...content, ...hasDatedId }];
    if (kind < 51) return [{ type: "unlock", key, token }];
    if (kind < 55)
      return [
        {
          type: "retain",
          keepMs: this.#random.between(2, 40) * 1000,
          ...(this.#twin.state.retention !== null && this.#maybe({ dropsEarlier: true } as const)),
        },
      ];
    if (kind === 55) return this.#chance(2) ? [{ type: "retain", keepMs: null }] : [];
    if (kind === 56)
      return this.#chance(3) ? [{ type: "deleteNamespace" }] : [{ type: "createNamespace" }];
    if (kind === 57) return [part(`again ${this.#random.between(0, 1)}`, id)];
    if (kind === 58)
      return [
        { type: "put", key, ...content, ...largeValue(`again ${this.#random.between(0, 1)}`, 2) },
      ];
    if (kind === 59 && this.#chance(4)) return [{ type: "restore" }];
    if (kind === 60 && this.#chance(10)) {
      this.#count("many");
      // Thousands of keys, which a range deletes later.
      return Array.from({ length: this.#random.between(200, 1200) }, (_, i) => ({
        type: "put",
        key: `m${(i * 7919) % 3001}`,
        value: utf8(id),
        contentType: null,
        ...(i % 50 === 0 ? this.#expiry() : {}),
      }));
    }
    if (kind === 61) return [{ type: "deleteRange", range: { from: "m", to: "n" }, limit: 1000 }];
    if (kind >= 62) return this.#restore(id);
    return [];
  }

  #restore(id: string): Draft[] {
    if (this.#session === null) {
      if (!this.#chance(2)) return [];
      this.#session = { restore: id, id, piece: 1, staged: 0, total: 0 };
      return [this.#openPiece(this.#session)];
    }
    const session = this.#session;
    const choice = this.#random.between(0, 5);
    if (this.#chance(8)) {
      // Another attempt continues the piece.
      session.id = id;
      return [this.#openPiece(session)];
    }
    if (choice < 3) {
      const count = this.#chance(5) ? 800 : this.#random.between(1, 9);
      const hasLease = this.#chance(2);
      const keys = Array.from({ length: count }, (_, i) => ({
        key: count > 99 ? `m${i}` : this.#key() + i,
        ...this.#content(`restored ${id};`, count > 99 ? 1 : 50),
        ...(hasLease && i % 3 === 0 ? { lease: { id: `x${i % 2}`, ttlMs: 9000 } } : {}),
        ...(i % 7 === 2 ? { expiresMs: this.#nowMs + 5000 } : {}),
      }));
      session.staged += count;
      const large = {
        key: "restored",
        value: new Uint8Array(),
        contentType: null,
        large: largeValue(id).large,
      };
      if (this.#chance(2)) {
        session.staged++;
        return [
          part(id),
          {
            type: "stageKeys",
            session: session.id,
            keys: [...keys, large],
            progress: { lines: 1, digest: id },
          },
        ];
      }
      return [{ type: "stageKeys", session: session.id, keys, progress: { lines: 1, digest: id } }];
    }
    if (choice === 3 && this.#chance(3)) {
      this.#session = null;
      return [{ type: "discardRestore", session: session.id }];
    }
    const counts = { imported: session.staged, leased: 0, expired: 0 };
    const ended = { type: "endPiece", session: session.id, counts } as const;
    session.total += session.staged;
    if (this.#chance(4)) {
      Object.assign(session, { id, piece: session.piece + 1, staged: 0 });
      return [{ ...ended, total: null }, this.#openPiece(session)];
    }
    this.#session = null;
    this.#count("restores");
    return [{ ...ended, ...this.#maybe({ canJumpShort: true } as const), total: session.total }];
  }

  #openPiece({ restore, piece, id: session }: Session): Draft {
    if (this.#chance(3)) return { type: "beginPiece", restore, piece, session };
    const fields = {
      ...this.#maybe({ recordsSource: true } as const),
      ...this.#maybe({ source: this.#twin.state.revision }),
      ...this.#maybe({ ifIdle: true } as const),
      ...(this.#chance(8) && ({ canJumpShort: true } as const)),
    };
    return { type: "openPiece", restore, piece, session, ...fields };
  }

  #maybe<T extends object>(fields: T): Partial<T> {
    return this.#chance(2) ? fields : {};
  }

  #count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  #pick<T>(all: readonly T[]): T {
    return all[this.#random.between(0, all.length - 1)]!;
  }

  /** True once in this many times. */
  #chance(times: number): boolean {
    return this.#random.between(1, times) === 1;
  }
}

const largeValue = (upload: string, size = upload.length) =>
  ({ value: new Uint8Array(), large: { upload, size } }) as const;
const part = (upload: string, text = upload) =>
  ({ type: "stage", upload, part: 0, data: utf8(text) }) as const;

/** The put by which a leader discards a stalled upload. */
const discard = (upload: string): Draft => ({
  type: "put",
  key: "",
  condition: { type: "exists" },
  contentType: null,
  ...largeValue(upload, 0),
});
