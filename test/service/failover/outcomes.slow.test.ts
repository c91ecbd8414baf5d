/** A request with several attempts reports the outcome that all of them have together. */
import { describe, expect, test } from "vitest";
import { inWorld, replicas } from "../../world/in-world.ts";
import { World } from "../../world/world.ts";

const toLeader = { from: "weur", to: "enam", callers: "edges" } as const;

describe("[W1] A write to a full namespace", () => {
  const putIntoFull = (fault: { kind: "latency" | "lost-responses"; degree: number }) =>
    inWorld({ vars: { STORAGE_BYTES: "1048576" } }, async (world) => {
      const body = "x".repeat(60_000);
      for (let i = 0; (await world.ask("enam", "PUT", `/keys/${i}`, { body })).status < 300;) i++;
      await world.ask("weur", "PUT", "/keys/new", { body: "x" });
      await world.pause(500);
      world.degrade({ ...toLeader, ...fault });
      return JSON.parse((await world.ask("weur", "PUT", "/keys/new", { body: "x" })).text);
    });

  test.each([300, 600, 1000, 2000])("is refused if its calls are %d ms late", async (degree) => {
    expect(await putIntoFull({ kind: "latency", degree })).toMatchObject({
      code: "storage_full",
      outcome: "not_applied",
    });
  });

  test("has an unknown outcome if one attempt never ends", async () => {
    expect(await putIntoFull({ kind: "lost-responses", degree: 1 })).toMatchObject({
      outcome: "unknown",
    });
  });
});

describe("[W5] A write with a known Idempotency-Key", () => {
  const headers = { "Idempotency-Key": "order-1" };

  /** Sends the write over a slow link, and then restores a state without its key. */
  function beforeRestore(body: string, degree: number, { retryMs = 0, first = "first" } = {}) {
    const world = new World({ regions: replicas });
    return world.run(async () => {
      for (const from of ["enam", "weur", "weur"] as const)
        await world.succeed(from, "PUT", "/keys/a", { body: "1" });
      const backup = (await world.succeed("enam", "GET", "/export")).text;
      await world.succeed("enam", "PUT", "/keys/k", { body: first, headers });
      await world.pause(200);
      world.degrade({ ...toLeader, kind: "latency", degree });
      let slow: unknown;
      world.observeCalls(({ path }) => {
        if (retryMs > 0 && path === "/relay")
          slow ??= world.degrade({ ...toLeader, to: "*", kind: "latency", degree: retryMs });
      });
      const { status, text } = await world.ask("weur", "PUT", "/keys/k", { body, headers });
      await world.succeed("enam", "POST", "/import?replace", { body: backup });
      await world.pause(10_000);
      const isStored = (await world.ask("enam", "GET", "/keys/k")).status === 200;
      return { status, outcome: /"outcome":"(\w+)"/.exec(text)?.[1], isStored };
    });
  }

  test("has no effect after its refusal", async () => {
    const expected = { status: 422, outcome: "not_applied", isStored: false };
    expect(await beforeRestore("other", 2200)).toEqual(expected);
  });

  test("has no effect after its replay", async () => {
    expect(await beforeRestore("first", 2200)).toMatchObject({ status: 201, isStored: false });
  });

  test("has an unknown outcome if its refusal cannot wait for all attempts", async () => {
    const expected = { status: 422, outcome: "unknown", isStored: true };
    expect(await beforeRestore("other", 8000)).toEqual(expected);
  });

  test("has an unknown outcome if its first attempt is refused just after a slow retry has left", async () => {
    const expected = { status: 422, outcome: "unknown", isStored: true };
    expect(await beforeRestore("x".repeat(100_000), 2900, { retryMs: 4000 })).toEqual(expected);
  });

  test.each([2700, 2900])(
    "has no effect if its first attempt is replayed just after a slow retry has left (%d ms)",
    async (ms) => {
      const body = "x".repeat(100_000);
      const result = await beforeRestore(body, ms, { retryMs: 900, first: body });
      expect(result).toMatchObject({ status: 201, isStored: false });
    },
  );
});

test("A retry from before a deletion names that cause, and no overload", () =>
  inWorld({}, async (world) => {
    const write = { body: "x", headers: { "KV-Request-Id": "abcdefghabcdefghabcd" } };
    await world.succeed("weur", "PUT", "/keys/k", write);
    await world.succeed("enam", "DELETE", "?confirm=shop");
    await world.succeed("enam", "PUT", "/keys/other", { body: "1" });
    const { text, headers } = await world.ask("weur", "PUT", "/keys/k?retry_floor=3", write);
    const { code, detail } = JSON.parse(text);
    expect([code, headers.get("Retry-After")]).toEqual(["outcome_unknown", null]);
    expect(detail).toContain("has since been deleted");
    expect(detail).not.toContain("overloaded");
  }));
