/** An idempotency key lasts its 24 hours, its record gives way to other data, and replicas of two releases agree on it. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { PeerRequest } from "../../../src/protocol/peer.ts";
import { inWorld } from "../../world/in-world.ts";
import { findInRows } from "../../world/stored-text.ts";
import type { World } from "../../world/world.ts";
import { Deployment } from "../deployments/releases.ts";

const hourMs = 3_600_000;
const small = { vars: { STORAGE_BYTES: "1000000", LOG_BYTES: "65536", SLEEP_AFTER_MS: "1000" } };

beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

const put = (world: World, key: string, body: string) =>
  world.succeed("enam", "PUT", `/keys/${key}`, { body });

/** Sends a transaction that reads some keys and increments `balance`. Returns "executed", "replayed" or the error. */
async function pay(world: World, name: string, ...read: string[]): Promise<string> {
  const then = [...read.map((key) => ({ op: "get", key })), { op: "increment", key: "balance" }];
  const { status, headers, text } = await world.ask("enam", "POST", "/txn", {
    headers: { "Idempotency-Key": name },
    body: JSON.stringify({ then }),
  });
  if (status === 200) return headers.has("Idempotency-Replayed") ? "replayed" : "executed";
  const { code, outcome } = JSON.parse(text);
  return `${code} ${outcome}`;
}

/** Sends payments with the longest idempotency keys, 20 at a time. */
async function payMany(
  world: World,
  count: number,
  beforeEach20?: () => Promise<void>,
): Promise<void> {
  for (let from = 0; from < count; from += 20) {
    await beforeEach20?.();
    const sent = Array.from({ length: 20 }, (_, i) => pay(world, longName(from + i)));
    expect(new Set(await Promise.all(sent))).toEqual(new Set(["executed"]));
  }
}

const longName = (i: number): string => String(i).padEnd(255, "-");

/** Stores responses of 1 MB; by default more than the 64 MiB of responses after which release 0.5 forgets an idempotency key. */
async function readMuch(world: World, prefix = "view", count = 68): Promise<void> {
  await put(world, "report", "x".repeat(1_000_000));
  for (let i = 0; i < count; i++) {
    await world.succeed("enam", "POST", "/txn", {
      headers: { "Idempotency-Key": `${prefix} ${i}` },
      body: JSON.stringify({ then: [{ op: "get", key: "report" }] }),
    });
  }
}

const statusOf = async (world: World) =>
  JSON.parse((await world.succeed("enam", "GET", "/cluster")).text);

async function expectAgreement(world: World): Promise<void> {
  await put(world, "a", "2");
  await world.pause(15_000);
  const { replicas } = await statusOf(world);
  const [hash, ...others] = replicas.map(({ stateHash }: { stateHash: string }) => stateHash);
  expect(others).toEqual([hash, hash]);
}

test(
  "Large responses do not shorten the 24 hours, also while a replica is down",
  { tags: "long" },
  () =>
    inWorld({}, async (world) => {
      // A new leader does not learn the version of the dead replica.
      world.replica("3").strike("dead");
      world.deploy();
      await put(world, "a", "2");
      expect(await pay(world, "payment")).toBe("executed");
      await readMuch(world);
      expect(await pay(world, "payment")).toBe("replayed");
    }),
);

test("The retry of a transaction whose response was discarded fails as applied, for 24 hours", () =>
  inWorld(small, async (world) => {
    await put(world, "report", "x".repeat(50_000));
    const before = (await world.succeed("enam", "GET", "/export")).text;
    await pay(world, "payment");
    for (let i = 0; i < 30; i++) expect(await pay(world, `view ${i}`, "report")).toBe("executed");
    await world.pause(23 * hourMs);
    expect(await pay(world, "payment")).toBe("replayed");
    expect(await pay(world, "view 29", "report")).toBe("replayed");
    expect(await pay(world, "view 0", "report")).toBe("response_discarded applied");
    expect(await pay(world, "view 0", "a")).toBe("idempotency_key_reused not_applied");
    expect((await world.succeed("enam", "GET", "/keys/balance")).text).toBe("31");
    // The error must not confirm a write that a restore has undone.
    await world.succeed("enam", "POST", "/import?replace", { body: before });
    expect(await pay(world, "view 0", "report")).toBe("executed");
    await world.pause(25 * hourMs);
    expect(await pay(world, "view 0", "report")).toBe("executed");
  }));

test("Large responses are erased, whether they are discarded or expire", () =>
  inWorld(small, async (world) => {
    await put(world, "report", "Ada-Lovelace".padEnd(50_000));
    for (let i = 0; i < 10; i++) await pay(world, `view ${i}`, "report");
    await world.succeed("enam", "DELETE", "/keys/report");
    await world.pause(48 * hourMs);
    const found = world.replicas().map((replica) => findInRows(replica, /Ada-Lovelace/g).size);
    expect(found).toEqual([0, 0, 0]);
  }));

test(
  "Idempotency keys do not fill a small storage, and the status shows their window",
  { tags: "long" },
  () =>
    inWorld(small, async (world) => {
      const sentMs: number[] = [];
      await payMany(world, 1400, async () => {
        await world.pause(500);
        sentMs.push(world.agenda.nowMs);
      });
      const { replicas, warnings } = await statusOf(world);
      const sinceMs = world.agenda.nowMs - 1000 * replicas[0].load.idempotencyWindowSeconds;
      const kept = 20 * sentMs.filter((ms) => ms >= sinceMs).length;
      expect(kept).toBeGreaterThan(300);
      expect(warnings).toMatchObject([
        { code: "short_idempotency_window" },
        { code: "nearly_full" },
      ]);
      expect(await pay(world, longName(1400 - Math.floor(0.8 * kept)))).toBe("replayed");
      expect(await pay(world, longName(1400 - Math.floor(1.2 * kept)))).toBe(
        "result_forgotten unknown",
      );
    }),
);

test("Records give way to writes without idempotency keys, but a full namespace keeps some", () =>
  inWorld(small, async (world) => {
    await payMany(world, 500);
    let stored = 0;
    const body = "x".repeat(10_000);
    while ((await world.ask("enam", "PUT", `/keys/${stored}`, { body })).status !== 507) {
      stored++;
      await world.pause(1000);
    }
    expect(stored).toBeGreaterThan(55);
    expect(await pay(world, "while full")).toBe("executed");
    expect(await pay(world, longName(400))).toBe("replayed");
    await expectAgreement(world);
  }));

test("Replicas with different storage limits agree", () =>
  inWorld(small, async (world) => {
    world.beginDeployment({ STORAGE_BYTES: "8000000000" });
    world.replica("2").restart();
    await payMany(world, 700);
    expect(await pay(world, longName(0))).toBe("result_forgotten unknown");
    await world.succeed("enam", "POST", "/cluster/leader", {
      body: JSON.stringify({ replica: "2" }),
    });
    expect(await pay(world, longName(1))).toBe("result_forgotten unknown");
    expect(await pay(world, longName(699))).toBe("replayed");
    await expectAgreement(world);
  }));

test(
  "The idempotency keys of release 0.5 outlast its fixed limits after the upgrade",
  { tags: "long" },
  () =>
    new Deployment("0.5").run(async (store) => {
      const { world } = store;
      await pay(world, "earlier");
      store.deploy("present");
      await readMuch(world);
      expect(await pay(world, "earlier")).toBe("replayed");
      await expectAgreement(world);
    }),
);

test("Replicas agree on the idempotency keys if a leader of release 0.7 omits the limits", () =>
  new Deployment("present").run(async (store) => {
    const { world } = store;
    await put(world, "a", "1");
    await world.pause(60_000);
    // The leader has not heard from replica 3, and so takes it for an older one.
    world.strike("3", "dead");
    store.deploy("present", (name) => (name === "shop/1" ? "0.7" : "present"));
    world.replica("1").disk.exec("DELETE FROM meta WHERE name = 'versions'");
    const commands: string[] = [];
    world.observeCalls(({ request }) => {
      for (const message of (request as Partial<PeerRequest> | null)?.messages ?? [])
        if (message.type === "appendEntriesRequest")
          commands.push(...message.entries.map(({ data }) => new TextDecoder().decode(data)));
    });
    await pay(world, "without limits");
    expect(commands.join()).toContain("without limits");
    expect(commands.join()).not.toContain("recordLimits");
    world.strike("3", null);
    await world.succeed("enam", "POST", "/cluster/leader", { body: '{"replica":"2"}' });
    await pay(world, "with limits");
    expect(commands.join()).toContain("recordLimits");
    for (const name of ["without limits", "with limits"])
      expect(await pay(world, name)).toBe("replayed");
    await expectAgreement(world);
  }));
