import { expect } from "vitest";
import { bearer, rootToken } from "../../../world/access-control.ts";
import { findInRows } from "../../../world/stored-text.ts";
import type { Json } from "../../../world/walk/shown.ts";
import { minute } from "../../../world/walk/time.ts";
import type { World, TimedResponse } from "../../../world/world.ts";
import type { RequestFault } from "./request-fault.ts";

export interface Reply extends TimedResponse {
  readonly json: Json;
}

export interface OperatorPorts {
  readonly world: World;
  readonly isGuarded: boolean;
  readonly fault: RequestFault;
  /** Runs after a request was cancelled, and before its retry. */
  readonly afterCancel: () => Promise<void>;
}

/** The store gives these errors while an earlier attempt is still running. */
const temporaryErrors = /conflict|in_progress|not_ready|lock_held/;

/** Uses a store as the manual says, with retries, and remembers the acknowledged values. */
export class Operator {
  readonly world: World;
  /** The acknowledged keys of the namespace, without those that expire. */
  readonly values = new Map<string, string>();
  /** A result of the life's `prepare`. */
  saved: Json;
  readonly #ports: OperatorPorts;

  constructor(ports: OperatorPorts) {
    this.world = ports.world;
    this.#ports = ports;
  }

  /** Sends a request once. Returns null if it was cancelled. */
  async ask(
    method: string,
    path: string,
    body?: unknown,
    token = rootToken,
  ): Promise<Reply | null> {
    const { isGuarded, fault, afterCancel } = this.#ports;
    const text = typeof body === "string" ? body : (JSON.stringify(body) ?? null);
    const more = { body: text, fault: fault.next, ...(isGuarded && bearer(token)) };
    const request = this.world.begin("enam", method, path, more);
    const response = await request.response;
    if (await fault.count(request, method, path)) await afterCancel();
    if (response === null) return null;
    const isJson = /json/.test(response.headers.get("Content-Type") ?? "") && path !== "/export";
    return { ...response, json: isJson ? JSON.parse(response.text) : null };
  }

  /** Retries an attempt until it returns something. */
  async until<T>(what: () => string, attempt: () => Promise<T | false | null>): Promise<T> {
    for (let attempts = 0; attempts < 40; attempts++) {
      const result = await attempt();
      if (result !== false && result !== null) return result;
      await this.world.pause(500 * attempts);
    }
    throw new Error(`${what()} never succeeds`);
  }

  /** Retries a request after errors of the store. A retry may end with the status `ifApplied`. */
  send(method: string, path: string, body?: unknown, ifApplied?: number): Promise<Reply> {
    const failed: (Reply | null)[] = [];
    const what = (): string => `${method} ${path} (${failed.at(-1)?.text.slice(0, 300)})`;
    return this.until(what, async () => {
      const reply = await this.ask(method, path, body);
      const status = reply?.status ?? 500;
      if (status < 300 || (failed.length > 0 && status === ifApplied)) return reply;
      failed.push(reply);
      if (status < 500 && !temporaryErrors.test(reply!.text)) throw new Error(`${what()} fails`);
      return null;
    });
  }

  async put(key: string, value: string, query = ""): Promise<void> {
    await this.send("PUT", `/keys/${key}${query}`, value);
    if (query === "") this.values.set(key, value);
  }

  async delete(key: string): Promise<void> {
    await this.send("DELETE", `/keys/${key}`, undefined, 404);
    this.values.delete(key);
  }

  async members(): Promise<{ id: string; role: string }[]> {
    return (await this.send("GET", "/cluster/members")).json.members;
  }

  /** Changes the members. After an error, it first looks whether the change has begun. */
  async change(
    isDone: (ids: string[]) => boolean,
    method: string,
    path: string,
    body?: object,
  ): Promise<void> {
    const look = async (): Promise<"done" | "changing" | "unchanged"> => {
      const members = await this.members();
      if (members.some(({ role }) => role !== "voter")) return "changing";
      return isDone(members.map(({ id }) => id)) ? "done" : "unchanged";
    };
    const attempt = async (): Promise<boolean> => {
      const before = await look();
      if (before !== "unchanged") return before === "done";
      const reply = await this.ask(method, `/cluster/members${path}`, body);
      if (reply?.json?.done === true) expect(await look(), "after a success").toBe("done");
      return false;
    };
    await this.until(() => "the change of the members", attempt);
  }

  replace(id: string): Promise<void> {
    return this.change((ids) => !ids.includes(id), "POST", "", { replaces: id });
  }

  /** Lets time pass without requests. Fails early if the replicas do not sleep. */
  async rest(ms: number): Promise<void> {
    const rung = (): number =>
      [...this.world.objects.values()].reduce((sum, { counts }) => sum + counts.alarmsRung, 0);
    const before = rung();
    for (let stepMs = minute, leftMs = ms; leftMs > 0; leftMs -= stepMs, stepMs *= 2) {
      await this.world.pause(Math.min(stepMs, leftMs));
      expect(rung() - before, "alarms without a request").toBeLessThan(3000);
    }
  }

  /** Returns the names of the objects whose rows match. */
  holders(pattern: RegExp): string[] {
    const objects = [...this.world.objects.values()];
    return objects.filter((each) => findInRows(each, pattern).size > 0).map(({ name }) => name);
  }

  /** Checks that an export has exactly the acknowledged values. */
  async expectValues(): Promise<void> {
    const exportAll = async (): Promise<Json[] | false> => {
      const { text } = await this.send("GET", "/export");
      const lines = text.trim().split("\n");
      // The status of an export is sent before a replica can fail.
      return (
        JSON.parse(lines.at(-1)!).done === true &&
        lines.slice(1, -1).map((line) => JSON.parse(line))
      );
    };
    const show = (key: string, value: string): string =>
      `${key} = ${value.slice(0, 20)} (${value.length})`;
    const rows = await this.until(() => "the export", exportAll);
    const stored = rows.map(({ key, value, value_b64 }) => show(key, value ?? atob(value_b64)));
    const expected = [...this.values].map(([key, value]) => show(key, value));
    expect(stored, "the keys").toEqual(expected.sort());
  }
}
