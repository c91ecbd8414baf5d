/**
 * Reads and converts the tables of releases 0.1 and 0.2, which have a row for each key. A state can
 * be too large to convert at the start, so it is converted in steps while the replica works.
 *
 * The small tables (leases, uploads, stored results) are converted when an instance begins. The
 * tables `kv`, `kv_staged` and `history` become the _legacy level_ of an LSM tree, which is read
 * below all other levels. `LegacyRows` shows their rows as versions, `LegacyIndex` their expiries
 * and leases, and `LegacyReplacedRecords` the records of replaced rows.
 *
 * Each step moves about one block of entries into the trees, and stores its position in a meta row.
 * The tables are dropped after the last step.
 *
 * Invariants:
 * - New writes go only to the trees, so all legacy rows are older than those writes. A converted
 *   entry never replaces a stored entry of the same version.
 * - The newest versions of a key are converted first. Otherwise an older version in a tree would
 *   hide a newer one in the legacy level.
 * - A tree drops no tombstone while it has a legacy level, or a deleted key would return.
 */

import type { KeyRange } from "../../kv/key-range.ts";
import { allKeys, isInRange, compareKeys } from "../../kv/key-range.ts";
import type { SortOrder } from "../../kv/table.ts";
import type { IdempotencyRecord } from "../../kv/dedup/idempotency.ts";
import type { ExecutionResult } from "../../kv/result.ts";
import type { Upload } from "../../kv/staging/uploads.ts";
import type { Restore } from "../../kv/staging/restores.ts";
import { fromBytes, toBytes } from "../../protocol/codec.ts";
import type { SqlDatabase, StateStorage } from "../ports.ts";
import { type LegacyLevel, deployedLimits, newest, type Version } from "../storage/lsm/tree.ts";
import { parsePosition, toReplacedRecord } from "../storage/tables/history.ts";
import { putOutcome, putOutcomeName } from "../storage/tables/idempotency.ts";
import {
  indexNames,
  type Generation,
  type LegacyGeneration,
  type StoredRow,
} from "../storage/tables/generation.ts";
import { deleteMeta, type MetaName, readMeta, writeMeta } from "../object/meta.ts";
import { readPage } from "../storage/tables/paging.ts";
import type { Records } from "../storage/tables/records.ts";
import { legacyNumbers } from "../storage/tables/schema.ts";
import type { Generations } from "../storage/tables/generations.ts";

/** Longer values are read when they are needed, so that a list of keys does not load them. */
const maxListedBytes = 256;

const columns = `key, mod_revision, content_type AS contentType, create_revision AS createRevision, version,
  metadata, expires_ms AS expiresMs, lease, large_upload AS upload, large_size AS largeSize, length(value) AS bytes,
  CASE WHEN length(value) <= ${maxListedBytes} THEN value END AS value`;

type LegacyRow = Pick<
  StoredRow,
  "contentType" | "createRevision" | "version" | "metadata" | "expiresMs" | "lease"
> & {
  key: string;
  mod_revision: number;
  until_revision: number | null;
  upload: string | null;
  largeSize: number | null;
  bytes: number;
  /** The value; null if it is longer than `maxListedBytes`. */
  value: ArrayBuffer | null;
};

/** Rows sort by key, and below that by revision. */
type Position = Pick<LegacyRow, "key" | "mod_revision">;

/** The most rows of a page, and the size at which the next one gets no more. */
const maxPageRows = 256;
const largePageBytes = 64 * 1024;

/**
 * Yields rows in pages, until one is not full. SQLite often reads whole values to find rows of
 * these tables, also those that are not selected. So a page is small until the size of the rows is
 * known.
 *
 * @param read returns the page at a position.
 * @param next returns the position after a row.
 */
function* readPages<Row extends { readonly bytes: number }, Start>(
  read: (start: Start | null, maxRows: number) => readonly Row[],
  start: Start | null,
  next: (last: Row) => Start,
): Generator<Row, undefined, undefined> {
  let maxRows = 1;
  for (let from = start; ;) {
    const page = read(from, maxRows);
    yield* page;
    if (page.length < maxRows) return undefined;
    from = next(page.at(-1)!);
    const bytes = page.reduce((sum, row) => sum + row.bytes, 0);
    if (bytes <= largePageBytes) maxRows = Math.min(4 * maxRows, maxPageRows);
  }
}

/** The approximate size of a row without its key and value. */
const rowBytes = 64;

const tableOf = (isStaged: boolean): string => (isStaged ? "kv_staged" : "kv");

/** The table of the present or staged keys, and that of replaced rows. */
const tablesOf = (isStaged: boolean): readonly string[] => [
  tableOf(isStaged),
  ...(isStaged ? [] : ["history"]),
];

/** The rows of `kv` and `history`, or of the keys that a restore has staged. */
class LegacyRows implements LegacyLevel<StoredRow> {
  readonly #sql: SqlDatabase;
  readonly #table: string;
  readonly #tables: readonly string[];

  constructor(sql: SqlDatabase, isStaged: boolean) {
    this.#sql = sql;
    this.#table = tableOf(isStaged);
    this.#tables = tablesOf(isStaged);
  }

  *versions(
    range: KeyRange,
    order: SortOrder,
    last?: number,
  ): Generator<Version<StoredRow>, void, undefined> {
    if (last !== undefined) {
      // A key has one row of each revision.
      for (const row of this.#rows(range, order, { visibleAt: last })) yield this.#toVersion(row);
      return;
    }
    if (order === "descending") {
      yield* this.before(null, range);
      return;
    }
    // The previous row. Whether a tombstone follows it is known only with the next row.
    let before: LegacyRow | null = null;
    for (const row of this.#rows(range, order, {})) {
      if (before !== null) yield* this.#withEnd(before, row);
      before = row;
    }
    if (before !== null) yield* this.#withEnd(before, null);
  }

  /** Yields all versions before a row, the last one first. */
  *before(
    start: Position | null,
    range: KeyRange = allKeys,
  ): Generator<Version<StoredRow>, void, undefined> {
    let newer = start;
    for (const row of this.#rows(range, "descending", { start })) {
      yield* [...this.#withEnd(row, newer)].toReversed();
      newer = row;
    }
  }

  /**
   * Yields the rows of all tables in order. They are merged here, because SQLite would sort all
   * rows of the range for each page.
   */
  *#rows(
    range: KeyRange,
    order: SortOrder,
    options: RowOptions,
  ): Generator<LegacyRow, void, undefined> {
    const sign = order === "ascending" ? 1 : -1;
    const isPresent = options.visibleAt === newest;
    const tables = isPresent ? [this.#table] : this.#tables;
    const sources = tables.map((table) => this.#rowsOf(table, range, order, options));
    let heads = sources.map((source) => ({ source, row: source.next().value }));
    for (;;) {
      heads = heads.filter(({ row }) => row !== undefined);
      const [first] = heads.toSorted(
        (a, b) =>
          sign * (compareKeys(a.row!.key, b.row!.key) || a.row!.mod_revision - b.row!.mod_revision),
      );
      if (first === undefined) return;
      yield first.row!;
      first.row = first.source.next().value;
    }
  }

  *#rowsOf(
    table: string,
    { from, to }: KeyRange,
    order: SortOrder,
    { start = null, visibleAt }: RowOptions,
  ): Generator<LegacyRow, undefined, undefined> {
    const isAscending = order === "ascending";
    const [after, direction] = isAscending ? [">", ""] : ["<", "DESC"];
    const isHistory = table === "history";
    const visible =
      visibleAt === undefined
        ? []
        : [
            { where: "mod_revision <= ?", values: [visibleAt] },
            ...(isHistory ? [{ where: "until_revision > ?", values: [visibleAt] }] : []),
          ];
    const read = (last: Position | null, maxRows: number): LegacyRow[] => {
      // SQLite seeks by one bound of each side. With two of them, each page would pass all rows
      // before it.
      const next =
        last === null
          ? null
          : { where: `(key, mod_revision) ${after} (?, ?)`, values: [last.key, last.mod_revision] };
      const lower = { where: "key >= ?", values: [from] };
      const upper = to === null ? null : { where: "key < ?", values: [to] };
      const bounds = isAscending ? [next ?? lower, upper] : [lower, next ?? upper];
      const conditions = [...bounds.filter((bound) => bound !== null), ...visible];
      return this.#sql
        .exec<LegacyRow>(
          `SELECT ${columns}, ${isHistory ? "until_revision" : "NULL AS until_revision"}
           FROM ${table} WHERE ${conditions.map(({ where }) => where).join(" AND ")}
           ORDER BY key ${direction}${isHistory ? `, mod_revision ${direction}` : ""}
           LIMIT ${maxRows}`,
          ...conditions.flatMap(({ values }) => values),
        )
        .toArray();
    };
    return yield* readPages(read, start, (row) => row);
  }

  /**
   * Yields a row, and a tombstone at the revision that replaced it, unless the next row begins
   * there.
   */
  *#withEnd(row: LegacyRow, next: Position | null): Generator<Version<StoredRow>, void, undefined> {
    yield this.#toVersion(row);
    if (row.until_revision === null) return;
    const continues = next?.key === row.key && next.mod_revision === row.until_revision;
    if (!continues) yield { key: row.key, version: row.until_revision, value: null };
  }

  #toVersion(row: LegacyRow): Version<StoredRow> {
    const { key, mod_revision: modRevision, until_revision: _, ...others } = row;
    const { upload, largeSize, bytes, value, ...metadata } = others;
    return {
      key,
      version: modRevision,
      value: {
        ...metadata,
        modRevision,
        content: value === null ? () => this.#readValue(row) : new Uint8Array(value),
        size: largeSize ?? bytes,
        large: upload === null ? null : { upload, size: largeSize ?? 0 },
      },
    };
  }

  #readValue({ key, mod_revision: revision, until_revision: until }: LegacyRow): Uint8Array {
    const table = until === null ? this.#table : "history";
    const { value } = this.#sql
      .exec<{ value: ArrayBuffer }>(
        `SELECT value FROM ${table} WHERE key = ? AND mod_revision = ?`,
        key,
        revision,
      )
      .one();
    return new Uint8Array(value);
  }
}

interface RowOptions {
  /** The scan begins next to this row, which it leaves out. */
  readonly start?: Position | null;
  /** Selects the rows that were present at a revision. */
  readonly visibleAt?: number;
}

/**
 * The index of the legacy rows' expiries and leases. Ranges begin with a prefix, and are in
 * ascending order.
 */
class LegacyIndex implements LegacyLevel<true> {
  readonly #sql: SqlDatabase;
  readonly #isStaged: boolean;

  constructor(sql: SqlDatabase, isStaged: boolean) {
    this.#sql = sql;
    this.#isStaged = isStaged;
  }

  *versions({ from, to }: KeyRange): Generator<Version<true>, void, undefined> {
    const parts = /^(due|lease)\/([^\0]*)\0?(.*)$/s.exec(from);
    if (parts === null) return;
    const [, prefix, place = "", key = ""] = parts;
    const [expiries, leases] = indexesOf(this.#isStaged);
    const start = [prefix === "due" ? Number(place) : place, key] as const;
    // Thousands of keys can expire at the same time, so this begins at the given key.
    for (const row of indexedRows(this.#sql, prefix === "due" ? expiries! : leases!, start)) {
      for (const name of namesOf(row)) {
        if (to !== null && compareKeys(name, to) >= 0) return;
        yield { key: name, version: 0, value: true };
      }
    }
  }
}

/** The records of replaced rows. Ranges are in ascending order. */
class LegacyReplacedRecords implements LegacyLevel<Uint8Array> {
  readonly #sql: SqlDatabase;

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
  }

  *versions(range: KeyRange, order: SortOrder): Generator<Version<Uint8Array>, void, undefined> {
    const [start, last] = [parsePosition(range.from), parsePosition(range.to ?? "")];
    if (start === null) return;
    // A range of all these records has an end without a number.
    const end = last?.untilRevision || Number.MAX_SAFE_INTEGER;
    if (order === "descending") {
      for (const row of indexedRows(this.#sql, replacedRows, [end, last?.key ?? ""], order)) {
        const record = replacedRecordOf(row);
        if (!isInRange(record.key, range)) return;
        yield record;
      }
      return;
    }
    for (const row of indexedRows(this.#sql, replacedRows, [start.untilRevision, start.key])) {
      if (row.until_revision >= end) return;
      yield replacedRecordOf(row);
    }
  }
}

interface LegacyTarget extends Pick<StateStorage, "leases" | "uploads" | "restores"> {
  readonly generations: Generations;
}

/** The tables of an earlier release, as far as they are not converted. */
export class LegacyTables {
  readonly #sql: SqlDatabase;
  /** The tables with a row for each key that are not converted yet. */
  readonly #left: { readonly isStaged: boolean; readonly generation: number }[];
  readonly #hasSmallTables: boolean;

  constructor(sql: SqlDatabase, tables: ReadonlySet<string>) {
    this.#sql = sql;
    this.#left = [
      { isStaged: false, generation: legacyNumbers.present },
      { isStaged: true, generation: legacyNumbers.staged },
    ].filter(({ isStaged }) => tables.has(tableOf(isStaged)));
    this.#hasSmallTables = tables.has("leases");
  }

  get areLeft(): boolean {
    return this.#left.length > 0;
  }

  ofRecords(number: number): LegacyLevel<Uint8Array> | null {
    const hasHistory = this.#left.some(({ isStaged }) => !isStaged);
    return number === legacyNumbers.records && hasHistory
      ? new LegacyReplacedRecords(this.#sql)
      : null;
  }

  ofGeneration(number: number): LegacyGeneration | null {
    const found = this.#left.find(({ generation }) => generation === number);
    if (found === undefined) return null;
    const { isStaged } = found;
    return {
      rows: new LegacyRows(this.#sql, isStaged),
      index: new LegacyIndex(this.#sql, isStaged),
    };
  }

  /** Converts the small tables. Must be called when an instance begins. */
  convertSmall(state: LegacyTarget): void {
    if (!this.#hasSmallTables) return;
    convertSmallTables(this.#sql, state);
    const { generations } = state;
    generations.checkpoint();
    generations.records.tree.flush();
  }

  /**
   * Converts some rows. Returns false if none are left, or an open view prevents it. See
   * `convertRows`.
   */
  convertSome(generations: Generations, maxBytesForBoth: number): boolean {
    const [next] = this.#left;
    if (next === undefined) return false;
    const { isStaged } = next;
    const { records } = generations;
    const generation = [...generations.all].find(({ number }) => number === next.generation);
    if (generation !== undefined) {
      // Another generation has replaced these keys. Open views may still read the table.
      if (!generations.uses(generation)) return false;
      if (convertRows(this.#sql, { generation, records, isStaged }, maxBytesForBoth)) return true;
    }
    if (!isStaged) records.tree.dropLegacyLevel();
    this.#dropNext();
    return true;
  }

  drop(): void {
    while (this.areLeft) this.#dropNext();
  }

  #dropNext(): void {
    for (const table of tablesOf(this.#left.shift()!.isStaged))
      this.#sql.exec(`DROP TABLE ${table}`);
  }
}

/** Converts the tables whose size is limited, and drops them. */
function convertSmallTables(sql: SqlDatabase, target: LegacyTarget): void {
  const leases = sql.exec<{ id: string; ttlMs: number; expiresMs: number }>(
    "SELECT lease AS id, ttl_ms AS ttlMs, expires_ms AS expiresMs FROM leases",
  );
  for (const { id, ...lease } of leases.toArray()) target.leases.put(id, lease);
  const uploads = sql.exec<{ id: string } & Pick<Upload, keyof Upload>>(
    "SELECT upload AS id, state, parts, bytes, due_ms AS dueMs FROM uploads",
  );
  for (const { id, ...upload } of uploads.toArray()) target.uploads.put(id, upload);
  const restore = readMeta<Restore>(sql, "restore");
  if (restore !== null) target.restores.put(restore);
  deleteMeta(sql, "restore");
  convertOutcomes(sql, target.generations.records);
  for (const table of ["leases", "uploads", "outcomes", "kv_before"])
    sql.exec(`DROP TABLE ${table}`);
}

type OutcomeRow = Omit<IdempotencyRecord, "result" | "horizon" | "responseBytes"> & {
  result: ArrayBuffer;
};

/**
 * Converts the results of requests with an Idempotency-Key. They can have 64 MB, of which only a
 * part may be in memory.
 */
function convertOutcomes(sql: SqlDatabase, records: Records): void {
  // In the order of the table, successive names belong in distant blocks. So all names are written
  // together at the end.
  const names: Pick<IdempotencyRecord, "name" | "ordinal">[] = [];
  for (let last = 0; ;) {
    const page = readPage<OutcomeRow>(sql, {
      columns: `ordinal, name, fingerprint, bytes_before AS bytesBefore, bytes, expires_ms AS expiresMs, result`,
      size: "length(result) + 256",
      from: "FROM outcomes WHERE ordinal > ? ORDER BY ordinal",
      bindings: [last],
      maxRows: 1000,
      maxBytes: 1024 * 1024,
    });
    if (page.length === 0) break;
    for (const { result, ...record } of page) {
      names.push({ name: record.name, ordinal: record.ordinal });
      putOutcome(records, { ...record, result: fromBytes<ExecutionResult>(result) });
    }
    last = page.at(-1)!.ordinal;
    records.tree.flush();
  }
  for (const each of names) putOutcomeName(records, each);
}

interface ConversionTarget {
  readonly generation: Generation;
  readonly records: Records;
  readonly isStaged: boolean;
}

/**
 * Moves some rows of an earlier release into a generation, from the last key on. The newest
 * versions of a key come first, because the older ones are read below them. Returns whether any are
 * left.
 *
 * @param maxBytesForBoth the converted rows of a smaller database stay until all are converted,
 * because each deletion is billed. A larger one would not have room for both.
 */
function convertRows(sql: SqlDatabase, target: ConversionTarget, maxBytesForBoth: number): boolean {
  const { generation, isStaged } = target;
  // A key can have more versions than fit in memory.
  const maxBytes = deployedLimits.blockBytes;
  const isLarge = sql.databaseSize > maxBytesForBoth;
  // A large database might not have room for all entries of the indexes before rows are deleted.
  if (!isLarge && convertIndexes(sql, target, maxBytes)) return true;
  const indexes = isLarge ? indexesLeft(sql, isStaged) : [];
  const progress = progressNamesOf(isStaged);
  const start = readMeta<Position>(sql, progress.rows);
  const versions: Version<StoredRow>[] = [];
  let last = start;
  let bytes = 0;
  let isEnd = true;
  for (const each of new LegacyRows(sql, isStaged).before(start)) {
    if (bytes >= maxBytes) {
      isEnd = false;
      break;
    }
    const isReplaced = each.key === (versions.at(-1) ?? start)?.key;
    versions.push(each);
    bytes += each.key.length + (each.value?.size ?? 0) + rowBytes;
    // In descending order, the tombstone that ends a row comes before that row.
    if (each.value === null) continue;
    last = { key: each.key, mod_revision: each.version };
    const isIndexed = isReplaced || indexNames(each.key, each.value).length > 0;
    if (isIndexed && indexes.length > 0) bytes += distantEntryBytes;
  }
  generation.rows.addConverted(versions);
  if (last !== null && isLarge) {
    const rows = rowsBetween(last, start);
    for (const { table, selected, write } of indexes) {
      const query = `SELECT ${selected} FROM ${table} WHERE ${rows.where}`;
      write(target, sql.exec<IndexedRow>(query, ...rows.values).toArray());
    }
    for (const table of tablesOf(isStaged))
      sql.exec(`DELETE FROM ${table} WHERE ${rows.where}`, ...rows.values);
  }
  if (isEnd) {
    generation.rows.dropLegacyLevel();
    generation.index.dropLegacyLevel();
    for (const name of [progress.rows, progress.indexes]) deleteMeta(sql, name);
  } else writeMeta(sql, progress.rows, last);
  return !isEnd;
}

/** Returns the names of the meta rows with the progress of the conversion. */
const progressNamesOf = (
  isStaged: boolean,
): { readonly rows: MetaName; readonly indexes: MetaName } =>
  isStaged
    ? { rows: "converted_staged", indexes: "converted_staged_indexes" }
    : { rows: "converted", indexes: "converted_indexes" };

interface Condition {
  readonly where: string;
  readonly values: readonly (string | number)[];
}

/** Selects the rows from one position to before another one; null stands for the end. */
function rowsBetween(from: Position, to: Position | null): Condition {
  const where = "(key, mod_revision) >= (?, ?)";
  const values = [from.key, from.mod_revision];
  if (to === null) return { where, values };
  return {
    where: `${where} AND (key, mod_revision) < (?, ?)`,
    values: [...values, to.key, to.mod_revision],
  };
}

type IndexedRow = {
  key: string;
  expires_ms: number | null;
  lease: string | null;
  until_revision: number;
  until_ms: number;
  large_upload: string | null;
  /** The bytes that SQLite reads for these columns. */
  bytes: number;
};

interface LegacyIndexTable {
  readonly table: string;
  /** The column that gives the order, before the key. */
  readonly column: "expires_ms" | "lease" | "until_revision";
  readonly selected: string;
  readonly write: (target: ConversionTarget, rows: readonly IndexedRow[]) => void;
}

const indexesOf = (isStaged: boolean): readonly LegacyIndexTable[] => [
  {
    table: tableOf(isStaged),
    column: "expires_ms",
    selected: `key, expires_ms, NULL AS lease, ${rowBytes} AS bytes`,
    write: writeNames,
  },
  {
    table: tableOf(isStaged),
    column: "lease",
    selected: `key, NULL AS expires_ms, lease, ${rowBytes} AS bytes`,
    write: writeNames,
  },
  ...(isStaged ? [] : [replacedRows]),
];

const replacedRows: LegacyIndexTable = {
  table: "history",
  column: "until_revision",
  selected: `key, until_revision, until_ms, large_upload, length(value) + ${rowBytes} AS bytes`,
  write: ({ records }, rows) => records.tree.addConverted(rows.map(replacedRecordOf)),
};

function replacedRecordOf(row: IndexedRow): Version<Uint8Array> {
  const info = { untilRevision: row.until_revision, untilMs: row.until_ms };
  const [name, value] = toReplacedRecord({ ...info, key: row.key, upload: row.large_upload });
  return { key: name, version: 0, value: toBytes(value) };
}

const namesOf = ({ key, expires_ms: expiresMs, lease }: IndexedRow): string[] =>
  indexNames(key, { expiresMs, lease });

function writeNames({ generation }: ConversionTarget, rows: readonly IndexedRow[]): void {
  const names = rows.flatMap(namesOf);
  generation.index.addConverted(names.map((key) => ({ key, version: 0, value: true })));
}

type IndexPosition = readonly [place: string | number, key: string];

/** Returns the first position after a row. */
const positionAfter = ({ column }: LegacyIndexTable, row: IndexedRow): IndexPosition => [
  row[column]!,
  `${row.key}\0`,
];

/** Yields the rows of an index from a position on, or those before it in descending order, without their values. */
function indexedRows(
  sql: SqlDatabase,
  index: LegacyIndexTable,
  start: IndexPosition | null,
  order: SortOrder = "ascending",
): Generator<IndexedRow, undefined, undefined> {
  const { table, column, selected } = index;
  const [operator, direction] = order === "ascending" ? [">=", "ASC"] : ["<", "DESC"];
  const read = (from: IndexPosition | null, maxRows: number): IndexedRow[] =>
    sql
      .exec<IndexedRow>(
        `SELECT ${selected} FROM ${table}
         WHERE ${column} IS NOT NULL ${from === null ? "" : `AND (${column}, key) ${operator} (?, ?)`}
         ORDER BY ${column} ${direction}, key ${direction} LIMIT ${maxRows}`,
        ...(from ?? []),
      )
      .toArray();
  return readPages(read, start, (last): IndexPosition =>
    order === "ascending" ? positionAfter(index, last) : [last[column]!, last.key],
  );
}

/**
 * The size that counts for an entry whose neighbours are not written with it: each is in another
 * block.
 */
const distantEntryBytes = 2048;

interface IndexProgress {
  /** The number of the index that is being converted. */
  readonly number: number;
  /** The position from which the conversion of that index continues; null at its beginning. */
  readonly next: IndexPosition | null;
}

const readIndexProgress = (sql: SqlDatabase, isStaged: boolean): IndexProgress =>
  readMeta(sql, progressNamesOf(isStaged).indexes) ?? { number: 0, next: null };

const indexesLeft = (sql: SqlDatabase, isStaged: boolean): readonly LegacyIndexTable[] =>
  indexesOf(isStaged).slice(readIndexProgress(sql, isStaged).number);

/**
 * Writes some entries of the indexes, in the order of each: the entries of neighbouring rows belong
 * in distant blocks, and each block is written as a whole. Returns false if none are left.
 */
function convertIndexes(sql: SqlDatabase, target: ConversionTarget, maxBytes: number): boolean {
  const { isStaged } = target;
  const name = progressNamesOf(isStaged).indexes;
  let { number, next } = readIndexProgress(sql, isStaged);
  const indexes = indexesLeft(sql, isStaged);
  for (const index of indexes) {
    const rows: IndexedRow[] = [];
    let bytes = 0;
    for (const row of indexedRows(sql, index, next)) {
      rows.push(row);
      bytes += row.key.length + row.bytes;
      if (bytes >= maxBytes) break;
    }
    const last = rows.at(-1);
    if (last !== undefined) {
      index.write(target, rows);
      writeMeta(sql, name, { number, next: positionAfter(index, last) });
      return true;
    }
    number++;
    next = null;
  }
  if (indexes.length > 0) writeMeta(sql, name, { number, next });
  return false;
}
