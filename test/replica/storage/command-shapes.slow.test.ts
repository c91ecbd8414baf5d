/** The seeded tests of the storage can find only the faults of commands that their generator draws. */
import { expect, test, vi } from "vitest";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { Random } from "../../../src/raft/random.ts";
import { CommandGenerator } from "../../support/kv/command-generator.ts";
import { CommandShapes } from "../../support/kv/command-shapes.ts";
import { StateMachineHarness } from "../../support/kv/state-machine-harness.ts";
import { Walk } from "../../world/walk/walk.ts";

/** Shapes that the edge or the leader sends, and that few walks reach. */
const rareShapes = [
  "empty part after an empty one",
  "real part after an empty one",
  "part out of order",
  "put.large",
  "put.key is empty",
  "stageKeys.keys.large",
  "piece again",
  "later piece",
  "discardRestore",
];

/** Returns the shapes that any state machine applies during some work. */
async function shapesDuring(work: () => Promise<unknown> | void): Promise<Set<string>> {
  const logs = new Map<StateMachine, CommandShapes>();
  const apply = Reflect.get(StateMachine.prototype, "apply");
  const spy = vi.spyOn(StateMachine.prototype, "apply");
  spy.mockImplementation(function (this: StateMachine, index, commands, returnsResults) {
    if (!logs.has(this)) logs.set(this, new CommandShapes());
    for (const command of commands) logs.get(this)!.add(command);
    return apply.call(this, index, commands, returnsResults);
  });
  try {
    await work();
  } finally {
    spy.mockRestore();
  }
  return new Set([...logs.values()].flatMap(({ shapes }) => Array.from(shapes)));
}

function drawEntries(): void {
  const twin = new StateMachineHarness();
  const commands = new CommandGenerator(new Random(1), twin);
  for (let entry = 0; entry < 2000; entry++) twin.apply(...commands.nextEntry(3));
}

test("The generator draws each shape of command that the service sends", async () => {
  const drawn = await shapesDuring(drawEntries);
  const sent = await shapesDuring(() => new Walk(12, null).run());
  expect(sent.size).toBeGreaterThan(50);
  expect([...sent, ...rareShapes].filter((shape) => !drawn.has(shape))).toEqual([]);
}, 120_000);
