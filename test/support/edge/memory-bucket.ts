import { createHash } from "node:crypto";

interface StoredObject {
  readonly data: Buffer;
  readonly customMetadata: Readonly<Record<string, string>>;
}

/** A call that a test can fail or observe, as "put shop/a.json". */
type Call = string;

/** A bucket with the methods of R2 that backups use. Lists have short pages. */
export class MemoryBucket {
  readonly objects = new Map<string, StoredObject>();
  readonly calls: Call[] = [];
  /** Throws before the call takes effect. */
  before: (call: Call) => void = () => {};
  /** Throws after it, as if the response was lost. */
  after: (call: Call) => void = () => {};
  readonly #pageSize: number;

  constructor(pageSize = 3) {
    this.#pageSize = pageSize;
  }

  /** All keys besides the store's records of revocations, deletions and revisions, which belong to no backup. */
  get keys(): string[] {
    return [...this.objects.keys()].filter((key) => !key.startsWith("_")).toSorted();
  }

  /** As the binding of an edge. */
  get binding(): R2Bucket {
    return this as object as R2Bucket;
  }

  /** Returns an object as text. */
  textOf(key: string): string {
    return this.objects.get(key)!.data.toString();
  }

  put(
    key: string,
    value: ArrayBuffer | Uint8Array | string,
    { onlyIf, sha256, customMetadata = {} }: R2PutOptions = {},
  ) {
    return this.#call(`put ${key}`, () => {
      const data = Buffer.from(typeof value === "string" ? value : new Uint8Array(value));
      if (sha256 !== undefined && hashOf(data) !== Buffer.from(sha256).toString("hex"))
        throw new Error("the SHA-256 does not match");
      const mustBeNew = (onlyIf as R2Conditional | undefined)?.etagDoesNotMatch === "*";
      if (mustBeNew && this.objects.has(key)) return null;
      this.objects.set(key, { data, customMetadata });
      return { key };
    });
  }

  get(key: string) {
    return this.#call(`get ${key}`, () => {
      const object = this.objects.get(key);
      if (object === undefined) return null;
      const { data } = object;
      return {
        key,
        size: data.byteLength,
        body: new Response(data).body,
        text: async () => data.toString(),
        arrayBuffer: async () => new Uint8Array(data).buffer,
      };
    });
  }

  head(key: string) {
    return this.#call(`head ${key}`, () => this.objects.get(key) ?? null);
  }

  delete(keys: string | readonly string[]) {
    return this.#call(`delete ${[keys].flat().join(" ")}`, () => {
      for (const key of [keys].flat()) this.objects.delete(key);
    });
  }

  list({ prefix = "", delimiter, cursor = "", include = [] }: R2ListOptions = {}) {
    return this.#call(`list ${prefix}`, () => {
      const found = new Map<string, StoredObject | null>();
      for (const key of [...this.objects.keys()]
        .filter((each) => each.startsWith(prefix))
        .toSorted()) {
        const end = delimiter === undefined ? -1 : key.indexOf(delimiter, prefix.length);
        if (end === -1) found.set(key, this.objects.get(key)!);
        else found.set(key.slice(0, end + 1), null);
      }
      const rest = [...found].filter(([name]) => name > cursor);
      const page = rest.slice(0, this.#pageSize);
      return {
        objects: page.flatMap(([key, object]) =>
          object === null
            ? []
            : [
                {
                  key,
                  ...(include.includes("customMetadata")
                    ? { customMetadata: object.customMetadata }
                    : {}),
                },
              ],
        ),
        delimitedPrefixes: page.filter(([, object]) => object === null).map(([name]) => name),
        ...(page.length < rest.length
          ? { truncated: true, cursor: page.at(-1)![0] }
          : { truncated: false }),
      };
    });
  }

  async #call<Result>(call: Call, run: () => Result): Promise<Result> {
    this.calls.push(call);
    this.before(call);
    const result = run();
    this.after(call);
    return result;
  }
}

const hashOf = (data: Uint8Array): string => createHash("sha256").update(data).digest("hex");
