import { describe, expect, test } from "vitest";
import { type ClientCommand, type Command, uploadPartBytes } from "../../../src/kv/command.ts";
import type { CommandResult } from "../../../src/kv/result.ts";
import {
  Uploads,
  uploadLimits,
  retiredUploadTtlMs,
  uploadTimeoutMs,
} from "../../../src/kv/staging/uploads.ts";
import { StateMachineHarness } from "../../support/kv/state-machine-harness.ts";

type Draft = ClientCommand extends infer C
  ? C extends unknown
    ? Omit<C, "requestId" | "floor">
    : never
  : never;

/** A state machine with a clock, for large values. */
class UploadHarness {
  readonly machine = new StateMachineHarness();
  nowMs = 1_000_000;
  #count = 0;

  /** Applies a command at the current time. */
  run(draft: Draft): CommandResult {
    const { sequence: floor } = this.machine.state;
    const command = { ...draft, requestId: `r${this.#count++}`, floor } as ClientCommand;
    return this.machine.apply(this.#tick(), command)[0]!;
  }

  /** Advances the clock, and applies ticks until nothing is due. */
  pass(ms: number): void {
    this.nowMs += ms;
    do this.machine.apply(this.#tick());
    while ((this.machine.machine.nextExpiryMs ?? Number.POSITIVE_INFINITY) <= this.nowMs);
  }

  stage(upload: string, part: number, data = whole): CommandResult {
    return this.run({ type: "stage", upload, part, data });
  }

  put(key: string, upload: string, size: number, condition = {}): CommandResult {
    const large = { upload, size };
    return this.run({
      type: "put",
      key,
      value: new Uint8Array(),
      contentType: null,
      large,
      ...condition,
    });
  }

  /** Uploads a value in two parts and puts it. */
  putLarge(key: string, upload: string): CommandResult {
    this.stage(upload, 0);
    this.stage(upload, 1, Uint8Array.of(1, 2, 3));
    return this.put(key, upload, size);
  }

  #tick(): Command {
    return { type: "tick", nowMs: this.nowMs };
  }
}

const whole = new Uint8Array(uploadPartBytes).fill(7);
const size = uploadPartBytes + 3;

describe("A large value", () => {
  test("can be put once all of its parts are uploaded, in any order", () => {
    const harness = new UploadHarness();
    harness.stage("u", 1, Uint8Array.of(1, 2, 3));
    harness.stage("u", 0);
    expect(harness.put("a", "u", size)).toMatchObject({ type: "put", created: true, revision: 1 });
    expect(harness.machine.row("a")).toMatchObject({ large: { upload: "u", size } });
  });

  test.each([
    ["a part is missing", ["u"], size],
    ["its size differs from the parts", ["u", "u"], size - 1],
    ["no part was uploaded", [], size],
  ])("is refused if %s", (_, parts, declaredSize) => {
    const harness = new UploadHarness();
    parts.forEach((upload, part) =>
      harness.stage(upload, part, part === 0 ? whole : Uint8Array.of(1, 2, 3)),
    );
    expect(harness.put("a", "u", declaredSize)).toEqual({
      type: "refused",
      reason: "no_upload",
      at: null,
    });
    expect(harness.machine.row("a")).toBeNull();
  });

  test("is deleted if no put follows within a minute of the last part", () => {
    const harness = new UploadHarness();
    harness.stage("u", 0);
    harness.pass(uploadTimeoutMs - 1);
    harness.stage("u", 1, Uint8Array.of(1, 2, 3));
    harness.pass(uploadTimeoutMs - 1);
    expect(harness.machine.machine.nextExpiryMs).toBe(harness.nowMs + 1);
    harness.pass(1);
    expect(harness.machine.machine.nextExpiryMs).toBeNull();
    expect(harness.put("a", "u", size)).toMatchObject({ reason: "no_upload" });
  });

  test("is deleted if the condition of its put does not hold", () => {
    const harness = new UploadHarness();
    harness.stage("u", 0);
    harness.stage("u", 1, Uint8Array.of(1, 2, 3));
    const condition = { condition: { type: "exists" } } as const;
    expect(harness.put("a", "u", size, condition)).toMatchObject({ type: "mismatch" });
    expect(harness.machine.machine.nextExpiryMs).toBeNull();
  });

  test("is deleted after a grace period once its key is deleted", () => {
    const harness = new UploadHarness();
    harness.putLarge("a", "u");
    expect(harness.machine.machine.nextExpiryMs).toBeNull();
    harness.run({ type: "delete", key: "a" });
    harness.pass(0);
    expect(harness.machine.machine.nextExpiryMs).toBe(harness.nowMs + retiredUploadTtlMs);
    harness.pass(retiredUploadTtlMs);
    expect(harness.machine.machine.nextExpiryMs).toBeNull();
  });

  test("refuses further parts once a key has it", () => {
    const harness = new UploadHarness();
    harness.putLarge("a", "u");
    expect(harness.stage("u", 0)).toMatchObject({ type: "refused", reason: "no_upload" });
  });

  test("survives a restart", () => {
    const harness = new UploadHarness();
    harness.putLarge("a", "u");
    harness.machine.restart();
    expect(harness.machine.row("a")).toMatchObject({ large: { upload: "u", size } });
    harness.run({ type: "delete", key: "a" });
    harness.pass(retiredUploadTtlMs);
    harness.pass(retiredUploadTtlMs);
    expect(harness.machine.machine.nextExpiryMs).toBeNull();
  });

  test("matches no condition on the value, and cannot be incremented", () => {
    const harness = new UploadHarness();
    harness.putLarge("a", "u");
    const condition = { type: "value", value: new Uint8Array() } as const;
    expect(harness.run({ type: "delete", key: "a", condition })).toMatchObject({
      type: "mismatch",
    });
    const count = { type: "increment", key: "a", by: 1 } as const;
    expect(harness.run({ type: "transaction", if: [], then: [count], else: [] })).toMatchObject({
      reason: "not_a_number",
    });
  });
});

describe("Simultaneous uploads", () => {
  test("are limited in number", () => {
    const harness = new UploadHarness();
    const tiny = Uint8Array.of(1);
    for (let i = 0; i < uploadLimits.count; i++) {
      expect(harness.stage(`u${i}`, 0, tiny)).toEqual({ type: "staged" });
    }
    expect(harness.stage("one more", 0, tiny)).toMatchObject({ reason: "too_many_uploads" });
    // Running uploads can continue; they free their place when they end.
    expect(harness.stage("u0", 1, tiny)).toEqual({ type: "staged" });
    harness.pass(uploadTimeoutMs);
    expect(harness.stage("one more", 0, tiny)).toEqual({ type: "staged" });
  });

  test("are limited in size, and abort one by one beyond it, so that the others can finish", () => {
    const harness = new UploadHarness();
    const uploads = Array.from({ length: 32 }, (_, i) => `u${i}`);
    const parts = uploadLimits.bytes / uploadPartBytes / uploads.length;
    // Not by commands: hashing all these bytes would take seconds.
    const stored = new Uploads(harness.machine.storage.state.uploads);
    for (const each of uploads) {
      for (let part = 0; part < parts; part++) stored.addPart(each, part, whole, harness.nowMs);
    }
    expect(harness.stage("one more", 0)).toMatchObject({ reason: "too_many_uploads" });
    expect(harness.stage("u0", parts)).toMatchObject({ reason: "too_many_uploads" });
    for (const each of uploads.slice(1, parts + 1)) {
      expect(harness.stage(each, parts)).toEqual({ type: "staged" });
    }
    expect(harness.stage("u31", parts)).toMatchObject({ reason: "too_many_uploads" });
  });
});
