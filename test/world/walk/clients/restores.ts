import { gunzipSync } from "node:zlib";
import { type Call, isOk } from "../history.ts";
import type { Place, Scene } from "../scene.ts";
import { type Json, show, shownInJson } from "../shown.ts";
import { minute, second } from "../time.ts";
import type { Http } from "./http.ts";
import { type Export, linearizable, type Reads, rowsOfExport } from "./reads.ts";
import type { Values } from "./values.ts";
import type { Watches } from "./watches.ts";
import type { Writer } from "./writer.ts";
import type { Writes } from "./writes.ts";

// The first restore of a backup would load this file in real time, during which the clock of the walk runs ahead.
await import("../../../../src/files/text/gzip.ts");

/** The data with which a restore can replace all keys. */
interface Source extends Export {
  /** The id of a backup; null for an export. */
  readonly backup: string | null;
  /** The retention time of the history in the settings of a backup. */
  readonly keepMs: number | null;
}

/** Exports, backups and their restores, with retries of earlier writes afterwards. */
export class Restores {
  readonly #scene: Scene;
  readonly #http: Http;
  readonly #writer: Writer;
  readonly #values: Values;
  readonly #writes: Writes;
  readonly #reads: Reads;
  readonly #watches: Watches;
  readonly #sources: Source[] = [];

  constructor(
    scene: Scene,
    http: Http,
    writer: Writer,
    values: Values,
    writes: Writes,
    reads: Reads,
    watches: Watches,
  ) {
    this.#scene = scene;
    this.#http = http;
    this.#writer = writer;
    this.#values = values;
    this.#writes = writes;
    this.#reads = reads;
    this.#watches = watches;
  }

  /** Makes a backup or an export for later restores. Returns null if that has failed. */
  async save(at: Place): Promise<Source | null> {
    const { dice } = this.#scene;
    const source = await (dice.chance(50) ? this.#backUp(at) : this.#export(at));
    if (source !== null) this.#sources.splice(dice.between(0, 2), 1, source);
    return source;
  }

  /** Replaces all keys, often by a state from just before some writes. Then it replays the last writes. */
  async restore(at: Place): Promise<void> {
    const scene = this.#scene;
    const { dice } = scene;
    const write = (): Promise<unknown> =>
      Promise.all([this.#writes.put(scene.place()), this.#writes.touchOrIncrement(scene.place())]);
    await write();
    const source =
      this.#sources.length === 0 || dice.chance(50)
        ? await this.save(at)
        : dice.pick(this.#sources);
    if (source === null) return;
    await write();
    await this.#send(at, source);
    if (dice.chance(50)) await this.#reads.list(at, { level: "bounded", past: null }, "k/");
    if (dice.chance(80)) await this.#writer.replay();
  }

  async #export(at: Place): Promise<Source | null> {
    const exported = await this.#reads.export(at);
    return exported && { ...exported, backup: null, keepMs: null };
  }

  /** The oracle checks the files of a backup as a linearizable read of all keys, except for the expiry of concurrent writes. */
  async #backUp(at: Place): Promise<Source | null> {
    const scene = this.#scene;
    const call = await this.#http.send(at, { method: "POST", path: "/backups" });
    if (!isOk(call)) return null;
    const { id, revision, files, settings } = call.json;
    const texts = (files as Json[]).map(({ name }) =>
      gunzipSync(scene.bucket.objects.get(`shop/${id}/${name}`)!.data),
    );
    const lines = texts.join("").trim().split("\n");
    const rows = rowsOfExport(lines);
    scene.see(revision);
    scene.hold(show([...rows.values()]), 0);
    scene.history.count("backups");
    scene.history.reads.push({
      ...linearizable,
      call: { ...call, bookmark: revision },
      boundMs: 0,
      bookmark: null,
      bypassesCache: true,
      isBackup: true,
      covers: () => true,
      result: { revision, rows },
    });
    return { lines, revision, backup: id, keepMs: settings.history && settings.history * second };
  }

  /** An export goes in one piece or in two, and sometimes without the settings that identify its namespace. */
  async #send(at: Place, { lines: all, revision, backup, keepMs }: Source): Promise<void> {
    const scene = this.#scene;
    const { dice, history } = scene;
    const isForeign = backup === null && dice.chance(30);
    const lines = isForeign
      ? all.with(0, show({ ...JSON.parse(all[0]!), settings: undefined }))
      : all;
    const items = lines.slice(1, -1).map((line) => JSON.parse(line));
    for (const item of items) this.#values.noteSent(item.key, show(shownInJson(item)));
    const send = async (part: readonly string[], query: object): Promise<Call> => {
      const call = await this.#http.send(at, {
        method: "POST",
        path: "/import",
        query: { replace: 1, ...query },
        ...(backup === null && { body: `${part.join("\n")}\n` }),
      });
      scene.hold(show(items.map(shownInJson)), 30 * minute);
      return call;
    };
    const restore = `r${scene.nextId()}`;
    const cut = backup === null && dice.chance(30) ? dice.between(1, lines.length - 1) : 0;
    const first = cut === 0 ? null : await send(lines.slice(0, cut), { restore, piece: 1 });
    if (first !== null && (!isOk(first) || dice.chance(15))) return;
    if (dice.chance(85)) await this.#watches.catchUp();
    const query =
      backup === null
        ? first && { restore, piece: 2 }
        : { restore, piece: 1, backup: `shop/${backup}` };
    const call = await send(lines.slice(cut), query ?? {});
    history.restores.push({
      call: { ...call, beganMs: (first ?? call).beganMs },
      lines: items,
      source: isForeign ? null : revision,
    });
    if (keepMs !== null) history.retentions.push({ call, keepMs, isMinimum: true });
    if (isOk(call)) history.count(backup === null ? "restores of exports" : "restores of backups");
  }
}
