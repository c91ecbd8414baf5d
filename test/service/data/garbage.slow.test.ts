/** Random deletions, expiry, histories and crashes, against a model of the values, the size and the rows read. */
import { expect, test } from "vitest";
import { replicas } from "../../world/in-world.ts";
import { findInRows } from "../../world/stored-text.ts";
import { Dice } from "../../world/walk/dice.ts";
import { World } from "../../world/world.ts";

const ids = ["1", "2", "3"];
const logBytes = 128 * 1024;

/** The empty tables, the garbage that any state may have, and the changes that watches can ask for. */
const fixedBytes = 1_200_000;

interface Value {
  readonly text: string;
  readonly expires: boolean;
}

class Shop {
  readonly world: World;
  readonly #dice: Dice;
  readonly #model = new Map<string, Value>();
  #values = 0;
  #jobs = 0;

  constructor(seed: number) {
    const vars = { SLEEP_AFTER_MS: "1000", LOG_BYTES: String(logBytes) };
    this.world = new World({ regions: replicas, seed, vars });
    this.#dice = new Dice(seed);
  }

  /** Produces garbage, lets the replicas crash while they remove it, and sends no request for a minute. */
  async round(): Promise<void> {
    const dice = this.#dice;
    const hasHistory = dice.chance(40);
    if (hasHistory) await this.#send("PUT", "/history?keep=24h");
    for (let step = 0; step < 4; step++)
      await dice.pick([
        () => this.#useQueue(),
        () => this.#useQueue(),
        () => this.#addSessions(),
        () => this.#replaceHotKeys(),
      ])();
    await this.world.pause(8000);
    for (const [key, { expires }] of this.#model) if (expires) this.#model.delete(key);
    if (hasHistory) await this.#send("DELETE", "/history");
    for (let crash = 0; crash < 3; crash++) {
      await this.world.pause(dice.between(0, 1500));
      this.world.restart(dice.pick(ids));
    }
    await this.world.pause(60_000);
  }

  checkSizes(): void {
    let liveBytes = 0;
    for (const [key, { text }] of this.#model) liveBytes += key.length + text.length;
    for (const { disk } of this.world.replicas())
      expect(disk.databaseSize).toBeLessThan(2 * liveBytes + 2 * logBytes + fixedBytes);
  }

  /** Each request finds all replicas evicted. */
  async checkRowsRead(): Promise<void> {
    const paths = ["jobs/", "sessions/"].flatMap((prefix) => [
      `/keys?prefix=${prefix}&limit=1`,
      `/keys?prefix=${prefix}&limit=1&reverse`,
    ]);
    // A sleeping group keeps up to 256 expired keys, which its next list has to delete (X5).
    await this.world.pause(20_000);
    const first = await this.world.count(() => this.#send("GET", paths[0]!));
    expect(first.rowsRead).toBeLessThan(first.rows > 0 ? 150 + 256 : 150);
    for (const path of [...paths, "/keys?prefix=sessions/&count", "/keys?prefix=hot/&limit=5"]) {
      await this.world.pause(20_000);
      const { rowsRead } = await this.world.count(() => this.#send("GET", path));
      expect([path, rowsRead < 150 || rowsRead]).toEqual([path, true]);
    }
  }

  async checkValues(): Promise<void> {
    const { text } = await this.#send("GET", "/export");
    const lines = text.trim().split("\n").slice(1, -1);
    const stored = lines.map((line) => JSON.parse(line) as { key: string; value: string });
    const expected = [...this.#model].map(([key, value]) => `${key} ${value.text}`);
    expect(stored.map(({ key, value }) => `${key} ${value}`)).toEqual(expected.toSorted());
  }

  checkErasure(): void {
    const live = [...this.#model.values()].map(({ text }) => /<\d+>/.exec(text)![0]);
    for (const replica of this.world.replicas()) {
      expect([...findInRows(replica, /<\d+>(?=xxxx)/g)].toSorted()).toEqual(live.toSorted());
      expect(replica.alarmMs).toBeNull();
    }
  }

  async #useQueue(): Promise<void> {
    const nameOf = (job: number): string => `jobs/${String(job).padStart(6, "0")}`;
    const count = this.#dice.between(200, 1500);
    await this.#put(Array.from({ length: count }, () => nameOf(this.#jobs++)));
    const end = nameOf(this.#jobs - this.#dice.pick([0, 0, 3, 200]));
    const remove = () => this.#send("DELETE", `/keys?prefix=jobs/&end=${end}`);
    while (!(JSON.parse((await remove()).text) as { complete: boolean }).complete);
    for (const key of this.#model.keys()) if (key >= "jobs/" && key < end) this.#model.delete(key);
  }

  #addSessions(): Promise<void> {
    const keys = Array.from({ length: 1000 }, () => `sessions/${this.#dice.between(0, 99_999)}`);
    return this.#put([...new Set(keys)], { ttl: 5 });
  }

  async #replaceHotKeys(): Promise<void> {
    const keys = Array.from({ length: 20 }, (_, i) => `hot/${i}`);
    for (let round = 0; round < 40; round++) await this.#put(keys);
  }

  async #put(keys: readonly string[], more: { ttl?: number } = {}): Promise<void> {
    const size = this.#dice.pick([500, 1500, 3000]);
    for (let at = 0; at < keys.length; at += 128) {
      const then = keys.slice(at, at + 128).map((key) => {
        const value = `<${this.#values++}>`.padEnd(size, "x");
        this.#model.set(key, { text: value, expires: "ttl" in more });
        return Object.assign({ op: "put", key, value }, more);
      });
      await this.#send("POST", "/txn", JSON.stringify({ then }));
    }
  }

  #send(method: string, path: string, body: string | null = null) {
    const headers = { "Content-Type": "application/json" };
    return this.world.succeed("enam", method, path, { body, headers });
  }
}

/** .ci/soak runs more of them. */
const seeds = Array.from(
  { length: Math.ceil(Number(process.env["SEARCHES"] ?? 30) / 30) },
  (_, i) => i + 1,
);

test.each(seeds)(
  "Size and rows read follow the live data, with seed %i",
  { timeout: 600_000 },
  async (seed) => {
    const shop = new Shop(seed);
    await shop.world.run(async () => {
      for (let round = 0; round < 3; round++) {
        await shop.round();
        shop.checkSizes();
        await shop.checkRowsRead();
        await shop.checkValues();
      }
      await shop.world.pause(24 * 3_600_000);
      shop.checkErasure();
      await shop.checkValues();
    });
    expect(shop.world.errors).toEqual([]);
  },
);
