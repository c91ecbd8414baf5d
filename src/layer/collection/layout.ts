/** The keys of a collection, and the index entries of a record. They are a stored format. */
import { sha256 } from "../../adapters/common/sha256.ts";
import { QuorumKVError } from "../../client/index.ts";
import { checkName, decodeId, encodeId, encodeParts, type Parts } from "../keys.ts";
import { badParameter, checkFunction, checkNames } from "../options.ts";
import { checkSchema, type Schema } from "../schema.ts";

/** Each function returns what to index a record by. Null or undefined leaves the record out of the index. */
type Indexes<Name extends string, Value> = Record<Name, (value: Value) => Parts | null | undefined>;

export interface CollectionOptions<Value, Unique extends string, Index extends string> {
  readonly unique?: Indexes<Unique, Value>;
  readonly index?: Indexes<Index, Value>;
  /** Uses an index that lacks some records, instead of throwing `index_incomplete`. This can admit duplicates. */
  readonly allowIncomplete?: boolean;
}

/** The store's limit for the metadata of a value. */
const maxMetadataBytes = 1024;

/** A record names its index entries in its metadata, so any later code can remove them. */
export const entriesOf = (record: { readonly metadata: unknown } | null | undefined): string[] =>
  (record?.metadata as { entries?: string[] } | null)?.entries ?? [];

/** Returns the index of an entry, such as `unique/email`. */
export const indexOf = (entry: string): string => entry.split("/", 2).join("/");

export class Layout<Value> {
  readonly name: string;
  readonly schema: Schema<unknown, Value>;
  readonly allowIncomplete: boolean;
  /** The functions by the names of their indexes, such as `unique/email` and `index/team`. */
  readonly indexes = new Map<string, (value: Value) => Parts | null | undefined>();
  /** The prefix of the records. */
  readonly prefix: string;
  /** The key that says which indexes are complete: see index-states.ts. */
  readonly statesKey: string;

  constructor(
    name: string,
    schema: Schema<unknown, Value>,
    options: CollectionOptions<Value, string, string> = {},
  ) {
    checkSchema(schema);
    checkNames("collection", options, ["unique", "index", "allowIncomplete"]);
    this.name = name;
    this.schema = schema;
    this.allowIncomplete = options.allowIncomplete ?? false;
    this.prefix = `${name}/`;
    this.statesKey = `${name}:indexes`;
    for (const kind of ["unique", "index"] as const) {
      for (const [index, partsOf] of Object.entries(options[kind] ?? {})) {
        checkName(index, /^[\w-]+$/);
        checkFunction(`${kind}.${index}`, partsOf);
        this.indexes.set(`${kind}/${index}`, partsOf);
      }
    }
  }

  keyOf(id: string): string {
    return this.prefix + encodeId(id);
  }

  /** @throws QuorumKVError `invalid_record` */
  idOf(key: string): string {
    const id = decodeId(key.slice(this.prefix.length));
    if (id !== null) return id;
    const message = `${JSON.stringify(key)} cannot be a record of ${this.name}: its id must be percent-encoded`;
    throw new QuorumKVError(message, { code: "invalid_record" }, { key, issues: [] });
  }

  /** Many records share the entry of an ordinary index, so its key ends with the id. */
  entryKey(entry: string, id: string): string {
    return `${this.name}:${entry}${entry.startsWith("index/") ? encodeId(id) : ""}`;
  }

  /** A hash keeps addresses and secrets out of keys, which erasure does not cover. */
  async entry(index: string, parts: Parts): Promise<string> {
    if (!this.indexes.has(index)) {
      const known = [...this.indexes.keys()].join(", ") || "none";
      throw badParameter(`${this.name} has no ${index}; its indexes are: ${known}`);
    }
    const text = encodeParts(parts);
    return `${index}/${index.startsWith("unique/") ? await sha256(text) : text}`;
  }

  /** @throws QuorumKVError `too_many_index_entries` */
  async entries(id: string, value: Value): Promise<string[]> {
    const entries: string[] = [];
    for (const [index, partsOf] of this.indexes) {
      let parts: Parts | null;
      try {
        parts = partsOf(value) ?? null;
      } catch (cause) {
        const message = `the function of ${index} has failed for "${this.keyOf(id)}": ${String(cause)}`;
        throw new QuorumKVError(message, { code: "invalid_value" }, { id, issues: [] }, { cause });
      }
      if (parts !== null) entries.push(await this.entry(index, parts));
    }
    // Metadata is stored as ASCII.
    const bytes = JSON.stringify({ entries }).replaceAll(/[^ -~]/g, "\\u0000").length;
    if (bytes <= maxMetadataBytes) return entries;
    const message = `the index entries of "${this.keyOf(id)}" take ${bytes} bytes, and may take ${maxMetadataBytes}: index shorter values, or use fewer indexes`;
    throw new QuorumKVError(message, { code: "too_many_index_entries" }, { id });
  }
}
