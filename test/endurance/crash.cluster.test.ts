/** `npm start` as a process: recovery from kill -9, and the state folder's lock. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import {
  StoreClient,
  Writer,
  isWritten,
  findMissingKeys,
} from "../support/clients/store-client.ts";

/** A cluster started by `npm start`, in a process of its own. */
class LocalProcess {
  readonly url: string;
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess, url: string) {
    this.#child = child;
    this.url = url;
  }

  static async start(state: string): Promise<LocalProcess> {
    const main = join(import.meta.dirname, "../../src/cluster/main.ts");
    const child = spawn(process.execPath, [main, "--port", "0", "--state", state], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    let output = "";
    const url = await new Promise<string>((resolve, reject) => {
      const take = (chunk: Buffer): void => {
        output += chunk.toString();
        const found = /on (http:\S+), ready/.exec(output)?.[1];
        if (found !== undefined) resolve(found);
      };
      child.stdout.on("data", take);
      child.stderr.on("data", take);
      child.on("exit", () => reject(new Error(`ended before it was ready:\n${output}`)));
    });
    return new LocalProcess(child, url);
  }

  end(signal: NodeJS.Signals): Promise<number | null> {
    return new Promise((resolve) => {
      this.#child.on("exit", (code) => resolve(code));
      this.#child.kill(signal);
    });
  }
}

let state: string;

beforeAll(async () => {
  state = await mkdtemp(join(tmpdir(), "quorumkv-crash-"));
});

afterAll(() => rm(state, { recursive: true, force: true }));

/** An export of 2 MB whose values all begin with the same digit. */
const exportOf = (digit: string): string =>
  [
    '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}',
    ...Array.from({ length: 40 }, (_, i) =>
      JSON.stringify({ key: `key-${i}`, value: digit.repeat(50_000) }),
    ),
    '{"done":true,"count":40,"revision":1}',
  ].join("\n");

const restore = (url: string, digit: string, send = retryingFetch): Promise<Response> =>
  send(`${url}/v1/ns/restored/import?replace`, { method: "POST", body: exportOf(digit) });

/** The first digits of the restored values: one, unless the keys are a mixture. */
async function digitsIn(url: string): Promise<string[]> {
  const response = await retryingFetch(`${url}/v1/ns/restored/export`);
  const values = (await response.text()).matchAll(/"value":"(.)/g);
  return [...new Set([...values].map(([, digit]) => digit!))];
}

test("kill -9 loses no acknowledged put, and leaves the old or the new keys of a restore", async () => {
  const acknowledged = new Map<string, string>();
  let possible = ["0"];
  for (const [round, killAfterMs] of [20, 60, 120].entries()) {
    const local = await LocalProcess.start(state);
    const client = StoreClient.retrying(local.url);
    if (round === 0) expect((await restore(local.url, "0")).status).toBe(200);
    expect(await findMissingKeys(client, acknowledged)).toEqual([]);
    const [before, ...others] = await digitsIn(local.url);
    expect(others, "a mixture").toEqual([]);
    expect(possible).toContain(before);
    const writers = [1, 2, 3].map((n) => new Writer(client, `crash-${round}-${n}`).start());
    await Promise.all(writers.map((writer) => writer.progress(30)));
    const digit = String(round + 1);
    const response = restore(local.url, digit, fetch).catch(() => null);
    await new Promise((resolve) => setTimeout(resolve, killAfterMs));
    await local.end("SIGKILL");
    await Promise.all(writers.map((writer) => writer.stop()));
    for (const writer of writers) {
      for (const [key, value] of writer.acknowledged) acknowledged.set(key, value);
    }
    possible = (await response)?.status === 200 ? [digit] : [before!, digit];
  }
  const local = await LocalProcess.start(state);
  const client = StoreClient.retrying(local.url);
  expect(await findMissingKeys(client, acknowledged)).toEqual([]);
  const [digit, ...others] = await digitsIn(local.url);
  expect(others, "a mixture").toEqual([]);
  expect(possible).toContain(digit);
  // A restore that the kill has interrupted blocks the next one for up to a minute.
  const restoreUnlessBlocked = async () => {
    const response = await restore(local.url, "9");
    return !(await response.text()).includes('"restore_in_progress"') && response.status;
  };
  expect(await eventually("a restore can begin", restoreUnlessBlocked, { everyMs: 2000 })).toBe(
    200,
  );
  expect(await digitsIn(local.url)).toEqual(["9"]);
  expect(isWritten(await client.put("after", "all is well"))).toBe(true);

  const second = LocalProcess.start(state);
  await expect(second).rejects.toThrow(/is in use by process/);
  expect(await local.end("SIGINT")).toBe(0);

  const again = await LocalProcess.start(state);
  expect((await StoreClient.retrying(again.url).get("after")).body).toBe("all is well");
  expect(await again.end("SIGTERM")).toBe(0);
}, 900_000);
