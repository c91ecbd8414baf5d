import { appendFileSync, existsSync, readFileSync, truncateSync } from "node:fs";

/** A key and the expiration of its value, as Unix time in seconds. A key that the migration has deleted expires at 0. */
export type SeenKey = readonly [name: string, expiration: number | null];

/**
 * The keys of the source that the store has had. If one is missing before its expiration, someone has deleted it. The file only
 * grows, by a line for each change, because it can have millions of keys.
 */
export class SeenKeys {
  readonly #path: string;
  readonly #expirations = new Map<string, number | null>();
  readonly hadFile: boolean;

  constructor(path: string) {
    this.#path = path;
    this.hadFile = existsSync(path);
    if (!this.hadFile) return;
    for (const line of readFileSync(path, "utf8").split("\n")) {
      try {
        this.#expirations.set(...(JSON.parse(line) as SeenKey));
      } catch {
        // A crash can cut a line. The next comparison adds its key again.
      }
    }
  }

  /** Returns undefined for a key that the store has never had, and null for one without an expiration. */
  expirationOf(name: string): number | null | undefined {
    return this.#expirations.get(name);
  }

  add(keys: readonly SeenKey[]): void {
    const changed = keys.filter(([name, expiration]) => this.expirationOf(name) !== expiration);
    for (const key of changed) this.#expirations.set(...key);
    const lines = changed.map((key) => `\n${JSON.stringify(key)}`);
    if (lines.length > 0) appendFileSync(this.#path, lines.join(""), { mode: 0o600 });
  }

  clear(): void {
    this.#expirations.clear();
    if (existsSync(this.#path)) truncateSync(this.#path);
  }
}
