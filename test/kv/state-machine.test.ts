import { describe, expect, test } from "vitest";
import type { TransactionOperation, PutCommand } from "../../src/kv/command.ts";
import { StateMachineHarness, describeRow, utf8 } from "../support/kv/state-machine-harness.ts";

/** Commands on an empty store with their results, and the rows at the end. */
const scenarios: Record<string, { run: [command: string, result: string][]; rows: object }> = {
  "A put to a new key creates it at the next revision, as version 1": {
    run: [
      ["put a x", "created r1"],
      ["put b y", "created r2"],
    ],
    rows: { a: "x c1 m1 v1", b: "y c2 m2 v1" },
  },
  "A put to an existing key keeps its create revision and increments its version": {
    run: [
      ["put a x", "created r1"],
      ["put b y", "created r2"],
      ["put a z", "replaced r3"],
      ["put a z", "replaced r4"],
    ],
    rows: { a: "z c1 m4 v3", b: "y c2 m2 v1" },
  },
  "A delete of an existing key gets a revision": {
    run: [
      ["put a x", "created r1"],
      ["delete a", "deleted r2"],
    ],
    rows: { a: "absent" },
  },
  "A delete of an absent key gets no revision and returns the current one": {
    run: [
      ["delete a", "nothing to delete r0"],
      ["put b y", "created r1"],
      ["delete a", "nothing to delete r1"],
      ["delete a", "nothing to delete r1"],
      ["put b z", "replaced r2"],
    ],
    rows: { a: "absent", b: "z c1 m2 v2" },
  },
  "A key that is created again starts at version 1 with a new create revision": {
    run: [
      ["put a x", "created r1"],
      ["put a y", "replaced r2"],
      ["delete a", "deleted r3"],
      ["put a z", "created r4"],
    ],
    rows: { a: "z c4 m4 v1" },
  },
  "An empty value is a value": {
    run: [
      ["put a", "created r1"],
      ["put a", "replaced r2"],
      ["delete a", "deleted r3"],
    ],
    rows: { a: "absent" },
  },
  "Names of object properties are keys like any other": {
    run: [
      ["put __proto__ x", "created r1"],
      ["delete constructor", "nothing to delete r1"],
      ["put toString y", "created r2"],
    ],
    rows: { ["__proto__"]: "x c1 m1 v1", constructor: "absent", toString: "y c2 m2 v1" },
  },
};

describe.each(Object.entries(scenarios))("%s", (_, { run, rows }) => {
  test("with one command in each entry", () => {
    const harness = new StateMachineHarness();
    expect(run.map(([command]) => [command, harness.run(command)])).toEqual(run);
    expectRows(harness, rows);
  });

  test("with a restart after each command", () => {
    const harness = new StateMachineHarness();
    for (const [command, result] of run) {
      expect([command, harness.run(command)]).toEqual([command, result]);
      harness.restart();
    }
    expectRows(harness, rows);
  });

  test("with all commands in one entry", () => {
    const harness = new StateMachineHarness();
    harness.apply(...run.map(([command]) => harness.command(command)));
    expectRows(harness, rows);
    expect(harness.state.appliedIndex).toBe(1);
  });
});

test("The sequence counts all executed commands, the revision only those that changed a key", () => {
  const harness = new StateMachineHarness();
  const after = (command: string): [number, number] => {
    harness.run(command);
    return [harness.state.sequence, harness.state.revision];
  };
  expect([
    after("put a x #1"),
    after("delete b #2"),
    after("put a x #1"),
    after("delete a"),
  ]).toEqual([
    [1, 1],
    [2, 1],
    [2, 1],
    [3, 2],
  ]);
});

test.each<[string, TransactionOperation]>([
  ["increments a value that is not a number", { type: "increment", key: "a", by: 1 }],
  [
    "refers to an absent lease",
    {
      type: "put",
      key: "a",
      value: utf8("z"),
      contentType: null,
      expiry: { type: "lease", lease: "9" },
    },
  ],
])("A transaction whose last operation %s changes nothing", (_, last) => {
  const harness = new StateMachineHarness();
  harness.run("put a x");
  harness.run("put b y");
  const { revision } = harness.state;
  const then: TransactionOperation[] = [
    { type: "put", key: "c", value: utf8("1"), contentType: null },
    { type: "delete", key: "b" },
    { type: "increment", key: "n", by: 1 },
    last,
  ];
  const named = { requestId: "t", floor: 0, if: [], then, else: [] };
  expect(harness.apply({ type: "transaction", ...named })).toMatchObject([
    { type: "refused", at: 3 },
  ]);
  expect(harness.state).toMatchObject({ revision, sequence: 3 });
  expectRows(harness, { a: "x c1 m1 v1", b: "y c2 m2 v1", c: "absent", n: "absent" });
});

test("The content type is stored as given, and null differs from the empty string", () => {
  const harness = new StateMachineHarness();
  const put = (contentType: string | null) => {
    harness.apply({ ...(harness.command("put a x") as PutCommand), contentType });
    return harness.row("a")!.contentType;
  };
  expect([put("text/plain"), put(""), put(null)]).toEqual(["text/plain", "", null]);
});

test("An entry without commands changes only the applied index", () => {
  const harness = new StateMachineHarness();
  harness.run("put a x");
  const before = harness.state;
  harness.apply();
  expect(harness.state).toEqual({ ...before, appliedIndex: 2 });
});

test.each([0, 1, 3])("Entry %i is refused after entry 1, and changes nothing", (index) => {
  const harness = new StateMachineHarness();
  harness.run("put a x");
  const before = harness.state;
  expect(() => harness.machine.apply(index, [harness.command("put a y")])).toThrow(
    /cannot be applied/,
  );
  expect(harness.state).toEqual(before);
  expect(describeRow(harness.row("a"))).toBe("x c1 m1 v1");
});

function expectRows(harness: StateMachineHarness, rows: object): void {
  const found = Object.keys(rows).map((key) => [key, describeRow(harness.row(key))]);
  expect(found).toEqual(Object.entries(rows));
}

describe("Another command under the request id of a transaction", () => {
  const put = (key: string) => ({ type: "put", key, value: utf8("1"), contentType: null }) as const;
  const identity = { requestId: "same", floor: 0 };
  const transaction = (then: TransactionOperation[], otherwise: TransactionOperation[] = []) =>
    ({ type: "transaction", ...identity, if: [], then, else: otherwise }) as const;

  test.each([
    ["has fewer operations", transaction([put("c")])],
    ["has its operations in the other branch", transaction([], [put("c"), put("d")])],
    ["is no transaction", { ...put("c"), ...identity }],
    ["has the id of a retry after a restore", { ...put("c"), ...identity, requestId: "same+" }],
  ])("is refused and changes nothing if it %s", (_, other) => {
    const store = new StateMachineHarness();
    const first = transaction([put("a"), put("b")]);
    const results = store.apply(first);
    const before = store.state;
    expect(store.apply(other)).toEqual([{ type: "reused" }]);
    expect(store.state).toEqual({ ...before, appliedIndex: 2 });
    expect(store.apply(first)).toEqual(results);
    expect(store.run("put c 1")).toBe("created r2");
  });

  test.each([
    ["it has more operations", transaction([put("a")]), transaction([put("b"), put("c")])],
    ["the first one had no operations", transaction([]), { ...put("c"), ...identity }],
  ])("gets the first result, as in release 0.10, if %s", (_, first, other) => {
    const [result, repeated] = new StateMachineHarness().apply(first, other);
    expect(repeated).toEqual(result);
  });
});
