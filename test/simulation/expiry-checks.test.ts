/** Simulator: by which clock expired keys must be gone. */
import { describe, expect, test } from "vitest";
import { foundedBy } from "../support/raft/members.ts";
import { checkNothingOverdue } from "./expiry-checks.ts";

const expiresMs = 100_000;

/** Checks a key that has expired and still exists, at these wall clocks. Replica 1 leads. */
const checkAt = (wallMs, isWatched = true) => {
  const holdings = { rows: new Map([["k", { expiresMs }]]), leases: new Map() };
  const simulation = {
    leader: { id: "1" },
    configuration: foundedBy(["1", "2", "3"]),
    resultChecker: { model: { holdings } },
    timing: { core: { quiesceAfterMs: 1000, electionMinMs: 1000 } },
  };
  const healthy = Object.entries(wallMs).map(([id, ms]) => ({ id, wallMs: ms, isWatched }));
  return () => checkNothingOverdue(simulation as never, healthy as never);
};

const [before, after] = [expiresMs - 50_000, expiresMs + 50_000];

describe("an expired key may remain", () => {
  test("until the clocks of a majority have reached its expiry", () => {
    expect(checkAt({ 1: after, 2: before, 3: before })).not.toThrow();
    expect(checkAt({ 1: after, 2: after, 3: before })).toThrow("k expired at 100000");
    expect(checkAt({ 1: before, 2: after, 3: after })).toThrow("k expired at 100000");
  });

  test("while nobody watches it, in a group that becomes quiescent", () => {
    expect(checkAt({ 1: after, 2: after, 3: after }, false)).not.toThrow();
  });

  test("until the slower of two clocks has reached its expiry, if the third is unknown", () => {
    expect(checkAt({ 1: after, 2: before })).not.toThrow();
    expect(checkAt({ 1: after, 2: after })).toThrow("k expired at 100000");
  });

  test("until the leader's clock has reached its expiry, if a majority's differs by up to 1 s", () => {
    expect(checkAt({ 1: expiresMs, 2: expiresMs + 1000, 3: expiresMs + 1000 })).not.toThrow();
    expect(checkAt({ 1: expiresMs + 300, 2: expiresMs, 3: expiresMs })).toThrow("k expired");
  });
});
