/** The leader's checks of idempotency keys, while earlier commands are not applied yet. */
import { expect, test, vi } from "vitest";
import type { ClientCommand } from "../../../src/kv/command.ts";
import type { ClientResult } from "../../../src/protocol/client.ts";
import { DriverHarness, put } from "../../support/replica/driver-harness.ts";

/** The same request from callers with different permissions. */
const paymentOf = (sender: string): ClientCommand => ({
  ...put(sender, "balance"),
  idempotency: { name: `${sender}\tpayment`, fingerprint: "request" },
});

/** Writes a batch, and lets a follower acknowledge all entries. */
async function write(bench: DriverHarness, ...commands: ClientCommand[]): Promise<string[]> {
  const results: ClientResult[] = [];
  void bench.driver.writes.write(commands).then((all) => results.push(...all));
  await bench.settle();
  while (results.length === 0) {
    bench.accept("2", bench.driver.raft.log.last.index);
    await bench.settle();
  }
  return results.map(({ type }) => type);
}

async function leading(): Promise<DriverHarness> {
  const bench = new DriverHarness();
  await bench.lead();
  return bench;
}

/** A put after which its entry ends, if the next command has the same key. */
const latePut = (name: string): ClientCommand => ({
  ...put(name, "late"),
  expiry: { type: "at", expiresMs: -1 },
  idempotency: { name, fingerprint: "request" },
});

test("A batch that takes many entries is checked without reading its own entries back", async () => {
  const bench = await leading();
  const { log } = bench.driver.raft;
  const first = log.last.index;
  const slice = vi.spyOn(log, "slice");
  const commands = Array.from({ length: 60 }, (_, i) => latePut(`put ${i}`));
  expect(new Set(await write(bench, ...commands))).toEqual(new Set(["put"]));
  expect(log.last.index - first).toBeGreaterThanOrEqual(60);
  expect(slice.mock.results.flatMap(({ value }) => value).length).toBeLessThan(10 * 60);
});

test("[Y2] A key counts as used in the later entries of its batch", async () => {
  const commands = [paymentOf("ann"), latePut("a"), latePut("b"), paymentOf("bob")];
  expect(await write(await leading(), ...commands)).toEqual(["put", "put", "put", "reused"]);
});

test("[Y2] A pending key is no reason for a refusal if a pending deletion follows it", async () => {
  const bench = await leading();
  const deletion = { type: "deleteNamespace", requestId: "deletion", floor: 0 } as const;
  expect(await write(bench, paymentOf("ann"), deletion, paymentOf("bob"))).toEqual([
    "put",
    "namespaceDeleted",
    "dropped",
  ]);
  const floor = bench.driver.machine.state.sequence;
  expect(await write(bench, { ...paymentOf("bob"), floor })).toEqual(["put"]);
});

test("[Y5] A batch that has waited for a sweep is checked again", async () => {
  const bench = await leading();
  const expiry = { type: "ttl", ttlMs: 1000 } as const;
  const long = (key: string): ClientCommand => ({ ...put(key), value: new Uint8Array(600_000) });
  await write(bench, ...Array.from({ length: 1100 }, (_, i) => ({ ...put(`z${i}`), expiry })));
  await write(bench, long("a"));
  bench.nowMs += 1000;
  const then = [
    { type: "deleteRange", range: { from: "z", to: null } },
    { type: "get", key: "a" },
    { type: "get", key: "b" },
    { type: "delete", key: "b" },
  ] as const;
  const take = { type: "transaction", if: [], then, else: [], requestId: "t", floor: 0 } as const;
  const waiting = write(bench, take);
  void bench.driver.writes.write([long("b")]);
  expect(await waiting).toEqual(["refused"]);
});
