/** Runs a section of a guide in simulated time, with the client that the production guide asks for. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import * as zod from "zod";
import * as client from "../../src/client/index.ts";
import * as namespaces from "../../src/client/namespaces.ts";
import * as collection from "../../src/structures/collection.ts";
import * as queue from "../../src/structures/queue.ts";
import { type ClientOptions, type Store, withStore } from "../structures/store.ts";
import { run, toProgram } from "../support/manual/run-examples.ts";
import type { FailureMode } from "../world/object.ts";

const modules = {
  quorumkv: client,
  "quorumkv/collection": collection,
  "quorumkv/namespaces": namespaces,
  "quorumkv/queue": queue,
  zod,
};

export const readGuide = (name: string): string =>
  readFileSync(join(import.meta.dirname, `../../docs/guides/${name}.md`), "utf8");

/** Returns the sections of a guide by their headings. */
export function sectionsOf(guide: string): Map<string, string> {
  const sections = readGuide(guide).split(/^## /m).slice(1);
  return new Map(sections.map((text) => [text.slice(0, text.indexOf("\n")), text]));
}

/** Returns a program that runs the example of a section, with only its own imports, and returns its functions. */
export function compile(section: string): Promise<string> {
  const [, example] = /^```ts\n(.*?)^```$/ms.exec(section)!;
  const code = example!
    .replaceAll(
      /^import (.*) from (.*);$/gm,
      (_, names: string, from: string) =>
        `const ${names.replaceAll(/type \w+,?/g, "")} = modules[${from}];`,
    )
    .replace(/^export default/m, "const worker =")
    .replace(/^export /m, "");
  const names = code.match(/(?<=^(?:async )?function )\w+|(?<=^const )(?:worker|orders)\b/gm) ?? [];
  return toProgram([code, `return { ${names.join()} };`]);
}

/** The names for a further start of an example, whose results then differ from those that it shows. */
export const unchecked = { check: () => {} };

/** One process, or one isolate of a Worker. */
export type Process<Functions> = Functions & {
  readonly kv: client.QuorumKV;
  /** Lets the store apply the next request, and loses its response. `meanwhile` runs before the client notices. */
  readonly loseResponse: (meanwhile?: () => Promise<unknown>) => void;
  /** Lets the store apply the next transaction with a put, and loses its response. Resolves after the loss. */
  readonly loseCommitResponse: () => Promise<void>;
  /** Makes a call whose write is applied, but which times out because the response is lost. */
  readonly timeOutAfterWrite: (call: () => Promise<unknown>) => Promise<void>;
  /** While true, the requests of this process get no response. */
  readonly disconnect: (isDisconnected?: boolean) => void;
};

const isWrite = (method: string, body: string): boolean =>
  method === "PUT" || method === "DELETE" || /"(?:put|delete|increment|touch)"/.test(body);

export class RecipeUnderTest<Functions> {
  readonly store: Store;
  readonly #program: string;
  /** The environment of a Worker with a service binding to the store. */
  readonly env = {
    KV: {
      fetch: (url: string, init: RequestInit = {}): Promise<Response> => {
        const path = url.replace(/^.*?\/v1\/ns\/[^/]+/, "");
        return this.store.world.fetch("enam", init.method ?? "GET", path, init);
      },
    },
  };

  constructor(store: Store, program: string) {
    this.store = store;
    this.#program = program;
  }

  /** Runs the example, which checks the results that it shows. */
  async start(options: ClientOptions = {}, names: object = {}): Promise<Process<Functions>> {
    let loss: (() => Promise<unknown>) | null = null;
    let commitLoss: (() => Promise<unknown>) | null = null;
    let isDisconnected = false;
    let disconnectsAfterWrite = false;
    const kv = this.store.open({
      timeout: "2s",
      async intercept({ method, body }, send) {
        if (isDisconnected) return new Promise(() => {});
        if (commitLoss && body.includes('"put"')) [loss, commitLoss] = [commitLoss, null];
        const meanwhile = loss;
        loss = null;
        const response = await send();
        if (disconnectsAfterWrite && isWrite(method, body)) {
          isDisconnected = true;
          return new Promise(() => {});
        }
        if (meanwhile === null) return response;
        await meanwhile();
        throw new TypeError("fetch failed");
      },
      ...options,
    });
    const check = (value: unknown, shown: unknown) => expect(value).toEqual(shown);
    const globals = { kv, env: this.env, modules, check, console: { log: () => {} }, ...names };
    return {
      ...((await run(this.#program, globals)) as Functions),
      kv,
      loseResponse: (meanwhile = async () => {}) => void (loss = meanwhile),
      loseCommitResponse: () => new Promise((resolve) => void (commitLoss = async () => resolve())),
      async timeOutAfterWrite(call) {
        disconnectsAfterWrite = true;
        await expect(call()).rejects.toMatchObject({ outcome: "unknown" });
        disconnectsAfterWrite = isDisconnected = false;
      },
      disconnect: (is = true) => void (isDisconnected = is),
    };
  }

  pause(seconds: number): Promise<void> {
    return this.store.world.pause(seconds * 1000);
  }

  /** Fails the leader and another replica. */
  beginOutage(mode: FailureMode): void {
    for (const id of ["1", "2"]) this.store.world.strike(id, mode);
  }

  /** Returns once the store accepts writes again. */
  async endOutage(): Promise<void> {
    this.store.world.heal();
    await this.store.kv.put("healed", "1", { timeout: "1m" });
  }

  /** Expects a call to fail within the client's timeout during an outage. */
  async expectFailureInOutage(mode: FailureMode, call: () => Promise<unknown>): Promise<void> {
    this.beginOutage(mode);
    const startMs = Date.now();
    await expect(call()).rejects.toMatchObject({ retryable: true });
    expect(Date.now() - startMs).toBeLessThanOrEqual(2000);
    await this.endOutage();
  }
}

/** Runs a test of a section in a new store. */
export async function withRecipe<Functions>(
  section: string,
  work: (recipe: RecipeUnderTest<Functions>) => Promise<void>,
): Promise<void> {
  // The compiler is another process, which simulated time does not wait for.
  const program = await compile(section);
  // An idle namespace sleeps, as in production.
  const vars = { SLEEP_AFTER_MS: "1000" };
  return withStore((store) => work(new RecipeUnderTest(store, program)), { vars });
}
