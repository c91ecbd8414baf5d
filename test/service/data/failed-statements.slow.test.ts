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

/** Lets the writes of a meta row fail on all disks but `spared`. Returns the failed statements, to which later ones are added. */
function failWritesOf(row: string, spared?: Disk): string[] {
  const failed: string[] = [];
  const { value: exec } = Object.getOwnPropertyDescriptor(Disk.prototype, "exec")!;
  vi.spyOn(Disk.prototype, "exec").mockImplementation(function (this: Disk, query, ...values) {
    if (this === spared || !/^(INSERT|DELETE).* meta/.test(query) || !values.includes(row))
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

// The senders of the notice change their row only once its receiver has left.
test.each(["all replicas", "the senders"])(
  "a failed statement after the notice of a removal is handled at %s",
  (where) =>
    inWorld({ vars }, async (world) => {
      world.strike("3", "dead");
      await world.succeed("enam", "POST", "/cluster/members", replacement);
      await world.pause(60_000);
      const spared = where === "the senders" ? world.replica("3").disk : undefined;
      const failed = failWritesOf("absent", spared);
      world.heal();
      await world.pause(900_000);
      expect(failed).not.toEqual([]);
      expect(unhandled).toEqual([]);
      await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
    }),
);

test("a failed statement after the response of a peer is handled", () =>
  inWorld({ vars }, async (world) => {
    // Only a replica that is awake at the cut begins elections, and so notices the loss of contact.
    await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
    for (const peer of ["1", "2"]) world.cut(peer, "3");
    await world.pause(120_000);
    const failed = failWritesOf("lost_contact");
    world.mend();
    await world.pause(180_000);
    expect(failed).not.toEqual([]);
    expect(unhandled).toEqual([]);
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
  }));

test("[D10] a replica stays out of the quarantine after a rebuild that was reported as a success", () =>
  inWorld({ vars }, async (world) => {
    world.deploy();
    for (const object of world.replicas()) object.damage("DROP TABLE long_values");
    await world.ask("enam", "POST", "/cluster/check");
    await world.pause(60_000);
    let hasFailed = false;
    world.interceptStorage(({ statement, values }) => {
      if (hasFailed || !statement.startsWith("DELETE") || values[0] !== "damaged") return;
      hasFailed = true;
      throw new Error("database or disk is full: SQLITE_FULL");
    });
    const confirm = "I accept that acknowledged writes may be lost";
    const body = JSON.stringify({ survivor: "1", lost: ["2", "3"], confirm });
    const { status } = await world.ask("enam", "POST", "/cluster/rebuild", { body });
    if (status !== 200) await world.succeed("enam", "POST", "/cluster/rebuild", { body });
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
    await world.pause(60_000);

    expect(hasFailed).toBe(true);
    expect(await world.ask("enam", "GET", "/keys/a")).toMatchObject({ status: 200, text: "2" });
  }));

test("[D10] replicas that cannot write serve reads without an abort", () =>
  inWorld({ vars }, async (world) => {
    await world.pause(60_000);
    // Each read then tries to replace the alarm.
    for (const object of world.replicas()) object.setAlarm(null);
    world.interceptStorage(({ isWrite }) => {
      if (isWrite) throw new Error("Exceeded allowed rows written in Durable Objects free tier.");
    });
    const { aborts } = await world.count(async () => {
      for (let n = 0; n < 20; n++) {
        for (const level of ["linearizable", "any"])
          await world.succeed("enam", "GET", `/keys/a?consistency=${level}`);
        await world.pause(n * 1000);
      }
    });
    expect(aborts).toBe(0);
  }));
