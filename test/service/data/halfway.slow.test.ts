/**
 * Stops short lives of a namespace at each call of a storage, and at each step of a request. Afterwards a retry must
 * succeed, no acknowledged write may be lost, the members must agree, and deleted data must go.
 *
 * HALFWAY_AT=17,18 tries only these points, and HALFWAY_AT=all every point. `-t` selects lives and faults.
 */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { hour } from "../../world/walk/time.ts";
import {
  chooseQueries,
  chooseWrites,
  type FaultType,
  isFirst,
  isOfRequest,
  type Point,
  requestFaults,
  storageFaults,
} from "./halfway/faults.ts";
import { type Life, lives } from "./halfway/lives.ts";
import { Run } from "./halfway/run.ts";
import { rowLimit } from "./halfway/storage-fault.ts";

const chosen = process.env["HALFWAY_AT"];
const unhandled: unknown[] = [];
const noteUnhandled = (error: unknown): void => void unhandled.push(error);

beforeEach(() => {
  process.on("unhandledRejection", noteUnhandled);
  vi.spyOn(console, "log").mockImplementation(() => {});
});
afterEach(() => {
  process.off("unhandledRejection", noteUnhandled);
  vi.restoreAllMocks();
});

/** The search in one life. It skips runs that would equal an earlier one. */
class Search {
  readonly #life: Life;
  #calm: Run | null = null;
  /** The transactions that an error or a crash has discarded. */
  readonly #discardedTurns = new Set<string>();
  /** The stacks of the calls whose error has ended the instance. */
  readonly #fatalStacks = new Set<string>();

  constructor(life: Life) {
    this.#life = life;
  }

  /** Returns a line for each point at which the life goes wrong. */
  async failures(type: FaultType, { withQueries }: { withQueries: boolean }): Promise<string[]> {
    if (this.#calm === null) await (this.#calm = new Run(this.#life, null)).run();
    const { points } = isOfRequest(type) ? this.#calm.requests : this.#calm.storage;
    const usual = [...chooseWrites(points, type), ...(withQueries ? chooseQueries(points) : [])];
    const indexes = chosen === "all" ? points.keys() : (chosen?.split(",").map(Number) ?? usual);
    const failures: string[] = [];
    for (const at of indexes) {
      const point = points[at]!;
      await this.#try(type, at, point).catch((error: unknown) => {
        const actual = JSON.stringify((error as { actual?: unknown }).actual) ?? "";
        failures.push(`${at} ${point.name}: ${String(error)} ${actual}`.slice(0, 900));
      });
    }
    return failures;
  }

  async #try(type: FaultType, at: number, { stack, turn }: Point): Promise<void> {
    if (type === "crash" && this.#discardedTurns.has(turn)) return;
    if (type === "restart" && this.#fatalStacks.has(stack)) return;
    const run = new Run(this.#life, { type, at });
    run.storage.onCrash = () => {
      if (type === "once") this.#fatalStacks.add(stack);
      if (type !== "limit" && !isFirst(this.#discardedTurns, turn)) run.skip();
    };
    unhandled.length = 0;
    await run.run();
    expect(run.storage.hasStruck || run.requests.hasStruck, "the fault has struck").toBe(true);
    expect(unhandled.filter((error) => !String(error).includes(rowLimit))).toEqual([]);
  }
}

test("[D10] A rebuild from a damaged replica survives the failure of each write", async () => {
  const search = new Search(lives["rebuild from a damaged replica"]!);
  expect(await search.failures("once", { withQueries: false })).toEqual([]);
});

describe.each(Object.entries(lives))("The life %s", (_, life) => {
  const search = new Search(life);
  const types = [...storageFaults, ...(life.isCancelled === true ? requestFaults : [])];
  test.each(types)("survives the fault %s", { tags: "long", timeout: hour }, async (type) => {
    expect(await search.failures(type, { withQueries: type === "once" })).toEqual([]);
  });
});
