import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Disk } from "../../world/disk.ts";
import { inWorld } from "../../world/in-world.ts";

const vars = { SLEEP_AFTER_MS: "1000" };
const unhandled: unknown[] = [];
const noteUnhandled = (error: unknown): void => void unhandled.push(error);

beforeEach(() => void process.on("unhandledRejection", noteUnhandled));
afterEach(() => {
  process.off("unhandledRejection", noteUnhandled);
  unhandled.length = 0;
  vi.restoreAllMocks();
});

/** Lets the writes of a meta row fail on all disks. Returns the failed statements, to which later ones are added. */
function failWritesOf(row: string): string[] {
  const failed: string[] = [];
  const { value: exec } = Object.getOwnPropertyDescriptor(Disk.prototype, "exec")!;
  vi.spyOn(Disk.prototype, "exec").mockImplementation(function (this: Disk, query, ...values) {
    if (!/^(INSERT|DELETE).* meta/.test(query) || !values.includes(row))
      return exec.call(this, query, ...values);
    failed.push(query);
    throw new Error("database or disk is full: SQLITE_FULL");
  });
  return failed;
}

const replacement = { body: '{"replaces":"3"}' };

test("a failed statement after a referral is handled", () =>
  inWorld({ vars }, async (world) => {
    const failed = failWritesOf("referred");
    await world.succeed("enam", "POST", "/cluster/members", replacement);
    await world.pause(60_000);
    expect(failed).not.toEqual([]);
    expect(unhandled).toEqual([]);
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
  }));

test("a failed statement after the notice of a removal is handled", () =>
  inWorld({ vars }, async (world) => {
    world.strike("3", "dead");
    await world.succeed("enam", "POST", "/cluster/members", replacement);
    await world.pause(60_000);
    const failed = failWritesOf("absent");
    world.heal();
    await world.pause(900_000);
    expect(failed).not.toEqual([]);
    expect(unhandled).toEqual([]);
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
  }));

test("a failed statement after the response of a peer is handled", () =>
  inWorld({ vars }, async (world) => {
    for (const peer of ["1", "2"]) world.cut(peer, "3");
    await world.ask("weur", "GET", "/cluster");
    await world.pause(120_000);
    const failed = failWritesOf("lost_contact");
    world.mend();
    await world.pause(180_000);
    expect(failed).not.toEqual([]);
    expect(unhandled).toEqual([]);
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
  }));
