import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { HeldRequest } from "../../../src/routing/batcher/held-request.ts";
import { Lane } from "../../../src/routing/batcher/lane.ts";

/** Its first batches have up to 20 requests, leave every 50 ms, and are expected to take 125 ms. */
let lane: Lane;

beforeEach(() => {
  vi.useFakeTimers();
  lane = new Lane(10);
  // A new lane is settling.
  vi.advanceTimersByTime(3000);
});
afterEach(() => void vi.useRealTimers());

function add(count: number, { kib = 0, holdMs = 60_000 } = {}): HeldRequest[] {
  const value = new Uint8Array(1024 * kib);
  return Array.from({ length: count }, (_, n) => {
    const held = new HeldRequest(
      { type: "put", key: "k", value, contentType: null, requestId: `${n}`, floor: 0 },
      holdMs,
    );
    lane.add(held);
    return held;
  });
}

/** For 2 s, the lane then has room for one batch of 10 requests. */
const congest = (): void => lane.pace.noteOverload(1);

const stateOf = async (held: HeldRequest): Promise<string> =>
  held.hasEnded ? (await held.ended).result.type : "open";

const dueInMs = (): number | null => (lane.dueMs === null ? null : lane.dueMs - Date.now());

test.each([
  { count: 45, kib: 0, sizes: [20, 20, 5] },
  // Each of these costs as much as five small ones.
  { count: 9, kib: 11, sizes: [4, 4, 1] },
])("$count requests of $kib KiB leave in order, in batches of $sizes", ({ count, kib, sizes }) => {
  const added = add(count, { kib });
  const batches = sizes.map(() => lane.takeBatch()!.requests);
  expect(batches.map(({ length }) => length)).toEqual(sizes);
  expect(batches.flat().map((held) => added.indexOf(held))).toEqual([...added.keys()]);
  expect(lane.takeBatch()).toBeNull();
});

test.each([
  ["is not due without a request", { inFlight: 0, laterMs: 0, waiting: 0 }, null],
  ["is due at once in an idle lane", { inFlight: 0, laterMs: 0, waiting: 1 }, 0],
  ["waits for the rest of the interval", { inFlight: 1, laterMs: 20, waiting: 1 }, 30],
  ["is due at once after the interval", { inFlight: 1, laterMs: 100, waiting: 1 }, 0],
  ["waits longer behind a delayed batch", { inFlight: 1, laterMs: 175, waiting: 1 }, 25],
  ["is not due while two are in flight", { inFlight: 2, laterMs: 100, waiting: 1 }, null],
  ["waits one interval if the clock was set back", { inFlight: 1, laterMs: -9000, waiting: 1 }, 50],
])("A batch %s", (_, { inFlight, laterMs, waiting }, expectedMs) => {
  for (let n = 0; n < inFlight; n++) {
    add(1);
    lane.takeBatch();
  }
  vi.setSystemTime(Date.now() + laterMs);
  add(waiting);
  expect(dueInMs()).toBe(expectedMs);
});

const fullLanes = [
  { room: 2048, kib: 0, isCongested: false },
  { room: 128, kib: 64, isCongested: false },
  { room: 10, kib: 0, isCongested: true },
];

test.each(fullLanes)(
  "A lane holds $room requests of $kib KiB, and has room again after a batch (congested: $isCongested)",
  async ({ room, kib, isCongested }) => {
    if (isCongested) congest();
    const last = add(room + 1, { kib }).slice(-2);
    lane.takeBatch();
    const states = await Promise.all([...last, ...add(1, { kib })].map(stateOf));
    expect(states).toEqual(["open", "overloaded", "open"]);
  },
);

test("Requests whose hold time is over leave their room to others", async () => {
  congest();
  const [first] = add(10, { holdMs: 100 });
  vi.advanceTimersByTime(100);
  expect(await Promise.all([first!, ...add(1)].map(stateOf))).toEqual(["notSent", "open"]);
});

test.each([
  { holdMs: 1000, waitedMs: 875, count: 1, isCongested: false, state: "open" },
  { holdMs: 1000, waitedMs: 876, count: 1, isCongested: false, state: "notSent" },
  // A request with a short timeout is sent within the first half of its time.
  { holdMs: 100, waitedMs: 50, count: 1, isCongested: false, state: "open" },
  { holdMs: 100, waitedMs: 51, count: 1, isCongested: false, state: "notSent" },
  { holdMs: 1000, waitedMs: 900, count: 30, isCongested: false, state: "notSent" },
  { holdMs: 1000, waitedMs: 900, count: 10, isCongested: true, state: "notSent" },
  { holdMs: 1000, waitedMs: 900, count: 11, isCongested: true, state: "overloaded" },
])(
  "After $waitedMs of $holdMs ms, the first of $count requests is $state (congested: $isCongested)",
  async ({ holdMs, waitedMs, count, isCongested, state }) => {
    const [first] = add(count, { holdMs });
    if (isCongested) congest();
    vi.advanceTimersByTime(waitedMs);
    const isSent = lane.takeBatch() !== null;
    expect([await stateOf(first!), isSent]).toEqual([state, state === "open"]);
  },
);

// The times count from the start of the lane, which is recovering for 8 s.
test.each([
  { refusalsMs: [9000, 9699], nowMs: 9699, isLasting: false },
  { refusalsMs: [9000, 9350, 9700], nowMs: 9700, isLasting: true },
  { refusalsMs: [9000, 9700], nowMs: 10_699, isLasting: true },
  { refusalsMs: [9000, 9700], nowMs: 10_700, isLasting: false },
  { refusalsMs: [9000, 10_000], nowMs: 10_000, isLasting: false },
  { refusalsMs: [7000, 7700], nowMs: 7700, isLasting: false },
])("After refusals at $refusalsMs ms, isOverloadLasting at $nowMs ms is $isLasting", (row) => {
  const startMs = Date.now() - 3000;
  add(2048);
  for (const atMs of row.refusalsMs) {
    vi.setSystemTime(startMs + atMs);
    add(1);
  }
  vi.setSystemTime(startMs + row.nowMs);
  expect(lane.isOverloadLasting).toBe(row.isLasting);
});

const states = (all: readonly HeldRequest[]): Promise<string[]> => Promise.all(all.map(stateOf));

test("Cheap requests overtake expensive ones, which fill the rest of the batch", () => {
  const [expensive, cheap] = [add(4, { kib: 11 }), add(12)];
  expect(lane.takeBatch()!.requests).toEqual([...cheap, ...expensive.slice(0, 2)]);
});

test("A lane with a minimum of cheap requests takes those beyond its limit, and no expensive one", () => {
  lane = new Lane(10, 256, 30);
  vi.advanceTimersByTime(3000);
  congest();
  add(1, { kib: 11 });
  const cheap = add(30);
  expect(lane.takeBatch()!.requests).toEqual(cheap);
});

test("A congested lane that is full of expensive requests still takes cheap ones", async () => {
  congest();
  const [, , refused] = add(3, { kib: 11 });
  expect(await refused!.ended).toMatchObject({ result: { type: "overloaded" }, isExpensive: true });
  const cheap = add(11);
  expect(await states(cheap.slice(-2))).toEqual(["open", "overloaded"]);
  expect(await cheap[10]!.ended).not.toHaveProperty("isExpensive");
});

test.each([
  { kib: 63, laterMs: 62, sent: [false, true] },
  { kib: 63, laterMs: 64, sent: [true, true] },
  { kib: 1000, laterMs: 1199, sent: [false, true] },
  { kib: 1000, laterMs: 1200, sent: [true, true] },
])(
  "$laterMs ms after a put of $kib KiB to a replica with a queue, [another, a small one] leave: $sent",
  ({ kib, laterMs, sent }) => {
    const [, second] = add(2, { kib });
    congest();
    lane.takeBatch();
    vi.advanceTimersByTime(laterMs);
    const [small] = add(1, { kib: 0 });
    const left = new Set(
      [lane.takeBatch(), lane.takeBatch()].flatMap((batch) => batch?.requests ?? []),
    );
    expect([second!, small!].map((held) => left.has(held))).toEqual(sent);
  },
);

test.each([
  [false, "declined"],
  [true, "open"],
])(
  "If the replica has a queue: %s, a large put without room in a batch is %s",
  async (has, state) => {
    const large = add(2, { kib: 600 });
    if (has) congest();
    expect(lane.takeBatch()!.requests).toEqual([large[0]]);
    expect(await states(large)).toEqual(["open", state]);
  },
);

test("Requests that have ended take no place in a batch", () => {
  add(1);
  add(30, { holdMs: 200 });
  add(30);
  vi.advanceTimersByTime(300);
  expect(lane.takeBatch()!.requests.filter(({ hasEnded }) => !hasEnded)).toHaveLength(20);
});
