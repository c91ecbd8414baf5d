/** Finds what an import would destroy although its request has not named it. */
import { maxKeptState } from "../../kv/history.ts";
import { allKeys, type KeyRange } from "../../kv/key-range.ts";
import type { ListResult, ReadData } from "../../protocol/client.ts";
import { maxListKeys } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import { omitUndefined } from "../../base/defined.ts";
import { parseSettings } from "../namespaces/settings.ts";
import { Problem } from "../../base/problem.ts";
import type { ExportHeader } from "./format.ts";
import type { Group } from "../../routing/group.ts";

type Described = Pick<ExportHeader, "settings">;

/** A check of the history is not repeated within this time, in ms, which saves a small restore a round trip. */
const recentMs = 1000;

export class Losses {
  readonly #group: Group;
  readonly #timeoutMs: number;
  readonly #readManifest: (() => Promise<Described>) | undefined;
  #checkedMs = -Infinity;

  /** @param readManifest left out unless the file is part of a backup. */
  constructor(group: Group, timeoutMs: number, readManifest?: () => Promise<Described>) {
    this.#readManifest = readManifest;
    this.#group = group;
    this.#timeoutMs = timeoutMs;
  }

  /** @throws Problem if the namespace has keys, which an import without `overwrite` must not touch. */
  async requireNoKeys(): Promise<void> {
    if ((await this.#list(allKeys, 1)).items.length === 0) return;
    const detail =
      "the namespace has keys: add overwrite=false to keep those that have another value, or overwrite=true to replace them";
    throw new Problem("overwrite_required", detail);
  }

  /**
   * Returns whether a replacement of all keys would delete the history. An earlier attempt may have turned on the history of
   * the file, so that history does not count while it is empty.
   */
  async includeHistory(header: Described | null): Promise<boolean> {
    if (!(await this.#exceedsHistory())) return false;
    const history = ((await this.#readManifest?.()) ?? header)?.settings?.history;
    const { keepMs, from, revision } = await this.#readRetention();
    return from !== revision || keepMs !== parseSettings(this.#group.namespace, { history }).keepMs;
  }

  /** Returns whether there is a history that cannot keep the keys. The rule is that of `History.addAll`. */
  async #exceedsHistory(at?: number): Promise<boolean> {
    this.#checkedMs = Date.now();
    let [keys, bytes] = [0, 0];
    for (let range: KeyRange | null = allKeys; range !== null;) {
      const { items, isKept, rest }: ListResult = await this.#list(range, maxListKeys, at);
      if (!isKept) return false;
      keys += items.length;
      for (const item of items)
        if (item.type === "key" && item.found.large === null) bytes += item.found.size;
      if (keys > maxKeptState.keys || bytes > maxKeptState.bytes) return true;
      range = rest;
    }
    return false;
  }

  /**
   * Repeats that check at the end of an upload, during which the namespace can have grown. The restore itself may have turned
   * the history on, so a history that has begun with too many keys does not count.
   */
  async includeHistoryByNow(): Promise<boolean> {
    if (Date.now() - this.#checkedMs < recentMs || !(await this.#exceedsHistory())) return false;
    const { from } = await this.#readRetention();
    if (from === null) return false;
    try {
      return !(await this.#exceedsHistory(from));
    } catch (error) {
      // The history has just dropped its oldest revision, so it is older than the restore.
      if (error instanceof Problem && error.code === "compacted") return true;
      throw error;
    }
  }

  async #readRetention(): Promise<Extract<ReadData, { type: "retention" }>> {
    const deadline = new Deadline(this.#timeoutMs);
    const { result } = await this.#group.execute({ type: "retention" }, { deadline });
    return result;
  }

  async #list(range: KeyRange, limit: number, at?: number): Promise<ListResult> {
    const list = { type: "list", order: "ascending", fold: null, values: false } as const;
    const request = { ...list, range, limit, ...omitUndefined({ at }) };
    const deadline = new Deadline(this.#timeoutMs);
    const { result } = await this.#group.execute(request, { deadline });
    return result;
  }
}

export const historyNotKept = (): Problem =>
  new Problem(
    "history_not_kept",
    `this replacement would delete the history, because the namespace has more than ${maxKeptState.keys} keys or ${maxKeptState.bytes / 1024 ** 2} MiB of values. To keep the history, return to an earlier time with "quorumkv restore", import with overwrite instead of replace, or restore into a new namespace. To delete it, add drop_history (--drop-history in the CLI)`,
  );
