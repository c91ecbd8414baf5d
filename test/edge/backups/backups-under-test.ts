import { gunzipSync } from "node:zlib";
import { beginBackup, type BackupStep, continueBackup } from "../../../src/edge/backups/writer.ts";
import { StoreUnderTest } from "../store-under-test.ts";
import { Group } from "../../../src/routing/group.ts";

/** Each page of a view becomes a file, and two files a step. */
export const smallLimits = { page: 250_000, file: 1, step: 300_000 };

/** A store that is backed up in small steps. */
export class BackupsUnderTest extends StoreUnderTest {
  get group(): Group {
    return Group.open(this.env, this.store.namespace);
  }

  /** Fills the store with values that need several pages. */
  async fill(keys = 12): Promise<void> {
    for (let n = 0; n < keys; n++) await this.put(`big-${n}`, `${n}`.padEnd(100_000, "x"));
  }

  begin(limits = smallLimits): Promise<BackupStep> {
    const entry = { createdMs: 1, title: this.store.namespace };
    return beginBackup(this.group, this.bucket.binding, limits, { isManual: false, entry });
  }

  continue(id: string, limits = smallLimits): Promise<BackupStep> {
    return continueBackup(this.group, this.bucket.binding, id, limits);
  }

  /** Makes a whole backup, and returns its id. */
  async backUp(limits = smallLimits): Promise<string> {
    let step = await this.begin(limits);
    while (step.type === "incomplete") step = await this.continue(step.id, limits);
    return step.manifest.id;
  }

  /** Returns the keys in each file of a backup. */
  keysOf(id: string): string[][] {
    return this.#textsOf(id).map((text) =>
      Array.from(text.matchAll(/^{"key":"(.*?)"/gm), ([, key]) => key!),
    );
  }

  /** Decompresses the files of a backup. */
  textOf(id: string): string {
    return this.#textsOf(id).join("");
  }

  #textsOf(id: string): string[] {
    const prefix = `${this.store.namespace}/${id}/`;
    const files = this.bucket.keys.filter((key) => key.startsWith(prefix) && key.endsWith(".gz"));
    return files.map((key) => gunzipSync(this.bucket.objects.get(key)!.data).toString());
  }

  async export(): Promise<string> {
    return (await this.send("GET", "/export")).text();
  }
}
