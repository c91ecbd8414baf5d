/**
 * Uses of a `KVNamespace`, with what they return in Workers KV. `store` is the result in a store if it
 * differs, and `binding` that of a `KVNamespace` of workerd on a store, if it differs from
 * `asKVNamespace`. docs/guides/migrate.md describes all of them.
 */

const encoder = new TextEncoder();

const streamOf = (...chunks) =>
  new ReadableStream({
    start(controller) {
      for (const chunk of chunks) controller.enqueue(encoder.encode(chunk));
      controller.close();
    },
  });

/** Describes an error by its name and message, or by the status that a message begins with. */
async function errorOf(call) {
  try {
    return { value: (await call()) ?? null };
  } catch ({ name, message }) {
    const [status] = /^KV \w+ failed: \d+/.exec(message) ?? [message];
    return `${name}: ${status}`;
  }
}

const bytesOf = (buffer) => [...new Uint8Array(buffer)];

/** Returns the seconds until the expiry, as lists show it. */
async function secondsLeft(kv, key) {
  const { keys } = await kv.list({ prefix: key });
  const left = keys[0].expiration - Date.now() / 1000;
  // The clock continues meanwhile.
  return Math.round(left / 10) * 10;
}

interface Scenario {
  readonly run: (kv) => Promise<unknown>;
  readonly workersKV: unknown;
  readonly store?: unknown;
  readonly binding?: unknown;
}

export const scenarios: Readonly<Record<string, Scenario>> = {
  // Reads
  "get returns each type of value": {
    run: async (kv) => {
      await kv.put("get/json", '{"a":[1]}');
      return {
        default: await kv.get("get/json"),
        text: await kv.get("get/json", "text"),
        json: await kv.get("get/json", "json"),
        arrayBuffer: bytesOf(await kv.get("get/json", "arrayBuffer")),
        stream: await new Response(await kv.get("get/json", "stream")).text(),
        option: await kv.get("get/json", { type: "json" }),
        optionWithoutType: await kv.get("get/json", {}),
      };
    },
    workersKV: {
      default: '{"a":[1]}',
      text: '{"a":[1]}',
      json: { a: [1] },
      arrayBuffer: [123, 34, 97, 34, 58, 91, 49, 93, 125],
      stream: '{"a":[1]}',
      option: { a: [1] },
      optionWithoutType: '{"a":[1]}',
    },
  },
  "get returns null for a missing key": {
    run: async (kv) => ({
      default: await kv.get("get/none"),
      json: await kv.get("get/none", "json"),
      arrayBuffer: await kv.get("get/none", "arrayBuffer"),
      stream: await kv.get("get/none", { type: "stream" }),
    }),
    workersKV: { default: null, json: null, arrayBuffer: null, stream: null },
  },
  "get accepts cacheTtl": {
    run: async (kv) => {
      await kv.put("get/cached", "1");
      return kv.get("get/cached", { cacheTtl: 3600 });
    },
    workersKV: "1",
  },
  "get with a short cacheTtl": {
    run: async (kv) => {
      await kv.put("get/cached", "1");
      return errorOf(() => kv.get("get/cached", { cacheTtl: 5 }));
    },
    workersKV: "Error: KV GET failed: 400",
    store: { value: "1" },
  },
  "get rejects unknown types": {
    run: async (kv) => {
      await kv.put("get/type", "1");
      return errorOf(() => kv.get("get/type", "number"));
    },
    workersKV:
      'TypeError: Unknown response type. Possible types are "text", "arrayBuffer", "json", and "stream".',
  },
  "get rejects a value that is not JSON": {
    run: async (kv) => {
      await kv.put("get/text", "{");
      const error = await errorOf(() => kv.get("get/text", "json"));
      return (error as string).slice(0, "SyntaxError".length);
    },
    workersKV: "SyntaxError",
  },
  "text keeps a byte order mark": {
    run: async (kv) => {
      await kv.put("get/mark", "\ufeffa");
      return (await kv.get("get/mark")).length;
    },
    workersKV: 2,
  },
  "text replaces bytes that are not UTF-8": {
    run: async (kv) => {
      await kv.put("get/bytes", Uint8Array.of(97, 255, 98));
      return kv.get("get/bytes");
    },
    workersKV: "a\ufffdb",
  },

  // Several keys
  "get returns a Map for several keys": {
    run: async (kv) => {
      await kv.put("bulk/a", "1");
      await kv.put("bulk/b", "[2]");
      const keys = ["bulk/a", "bulk/b", "bulk/none", "bulk/a"];
      const maps = [
        await kv.get(keys),
        await kv.get(keys, "json"),
        await kv.get(keys, { type: "text" }),
      ];
      return maps.map((map) => [map instanceof Map, [...map]]);
    },
    workersKV: [
      [
        true,
        [
          ["bulk/a", "1"],
          ["bulk/b", "[2]"],
          ["bulk/none", null],
        ],
      ],
      [
        true,
        [
          ["bulk/a", 1],
          ["bulk/b", [2]],
          ["bulk/none", null],
        ],
      ],
      [
        true,
        [
          ["bulk/a", "1"],
          ["bulk/b", "[2]"],
          ["bulk/none", null],
        ],
      ],
    ],
  },
  "getWithMetadata returns a Map for several keys": {
    run: async (kv) => {
      await kv.put("bulk/m", "1", { metadata: { by: "ann" } });
      await kv.put("bulk/n", "2");
      const map = await kv.getWithMetadata(["bulk/m", "bulk/n"]);
      return [...map].map(([key, { value, metadata }]) => [key, value, metadata]);
    },
    workersKV: [
      ["bulk/m", "1", { by: "ann" }],
      ["bulk/n", "2", null],
    ],
  },
  "getWithMetadata of several keys, one of them missing": {
    run: async (kv) => [...(await kv.getWithMetadata(["bulk/none"]))],
    workersKV: [["bulk/none", null]],
  },
  "several keys of digits": {
    run: async (kv) => {
      await kv.put("7", "seven");
      return [...(await kv.get(["7"]))];
    },
    workersKV: [],
    store: [["7", "seven"]],
    binding: [],
  },
  "several keys as bytes": {
    run: (kv) => errorOf(() => kv.get(["bulk/a"], "arrayBuffer")),
    workersKV: "Error: KV GET_BULK failed: 400",
  },
  "several keys, one of them not JSON": {
    run: async (kv) => {
      await kv.put("bulk/text", "{");
      return errorOf(() => kv.get(["bulk/text"], "json"));
    },
    workersKV: "Error: KV GET_BULK failed: 400",
  },
  "no keys": {
    run: async (kv) => errorOf(async () => [...(await kv.get([]))]),
    workersKV: "Error: KV GET_BULK failed: 400",
    store: { value: [] },
  },
  "101 keys": {
    run: async (kv) =>
      errorOf(async () => (await kv.get(Array.from({ length: 101 }, (_, i) => `bulk/${i}`))).size),
    workersKV: "Error: KV GET_BULK failed: 400",
    store: { value: 101 },
  },

  // Metadata
  "getWithMetadata returns metadata": {
    run: async (kv) => {
      const metadata = { text: "é🙂\u2028", list: [1, null], nested: { a: true } };
      await kv.put("meta/a", "1", { metadata });
      await kv.put("meta/b", "2");
      return [
        await kv.getWithMetadata("meta/a"),
        await kv.getWithMetadata("meta/a", "json"),
        await kv.getWithMetadata("meta/b", { type: "text" }),
        await kv.getWithMetadata("meta/none"),
      ];
    },
    workersKV: [
      {
        value: "1",
        metadata: { text: "\u00e9\ud83d\ude42\u2028", list: [1, null], nested: { a: true } },
        cacheStatus: null,
      },
      {
        value: 1,
        metadata: { text: "\u00e9\ud83d\ude42\u2028", list: [1, null], nested: { a: true } },
        cacheStatus: null,
      },
      { value: "2", metadata: null, cacheStatus: null },
      { value: null, metadata: null, cacheStatus: null },
    ],
  },
  "put replaces metadata": {
    run: async (kv) => {
      await kv.put("meta/c", "1", { metadata: 5 });
      await kv.put("meta/c", "2", { metadata: null });
      return kv.getWithMetadata("meta/c");
    },
    workersKV: { value: "2", metadata: null, cacheStatus: null },
  },
  "metadata of 1024 bytes": {
    run: async (kv) => {
      await kv.put("meta/long", "1", { metadata: "x".repeat(1022) });
      return (await kv.getWithMetadata("meta/long")).metadata.length;
    },
    workersKV: 1022,
  },
  "metadata of 1024 bytes beyond ASCII": {
    run: (kv) =>
      errorOf(async () => {
        await kv.put("meta/long", "1", { metadata: "é".repeat(511) });
        return (await kv.getWithMetadata("meta/long")).metadata.length;
      }),
    workersKV: { value: 511 },
    store: "Error: KV PUT failed: 413",
  },
  "metadata of 1025 bytes": {
    run: (kv) => errorOf(() => kv.put("meta/long", "1", { metadata: "x".repeat(1023) })),
    workersKV: "Error: KV PUT failed: 413",
  },

  // Writes
  "put stores each type of value": {
    run: async (kv) => {
      const buffer = Uint8Array.of(0, 1, 255).buffer;
      await kv.put("put/text", "é🙂");
      await kv.put("put/empty", "");
      await kv.put("put/buffer", buffer);
      await kv.put("put/view", new DataView(buffer, 1, 2));
      await kv.put("put/stream", streamOf("a", "b"));
      return {
        text: await kv.get("put/text"),
        empty: await kv.get("put/empty"),
        emptyBytes: bytesOf(await kv.get("put/empty", "arrayBuffer")),
        buffer: bytesOf(await kv.get("put/buffer", "arrayBuffer")),
        view: bytesOf(await kv.get("put/view", "arrayBuffer")),
        stream: await kv.get("put/stream"),
      };
    },
    workersKV: {
      text: "\u00e9\ud83d\ude42",
      empty: "",
      emptyBytes: [],
      buffer: [0, 1, 255],
      view: [1, 255],
      stream: "ab",
    },
  },
  "put converts other values to text": {
    run: async (kv) => {
      const values = [5, true, null, undefined];
      const stored: unknown[] = [];
      for (const value of values) {
        await kv.put("put/other", value);
        stored.push(await kv.get("put/other"));
      }
      return stored;
    },
    workersKV: ["5", "true", "null", "undefined"],
  },
  "put rejects objects": {
    run: async (kv) => [
      await errorOf(() => kv.put("put/object", { a: 1 })),
      await errorOf(() => kv.put("put/object", [1])),
      await kv.get("put/object"),
    ],
    workersKV: [
      "TypeError: KV put() accepts only strings, ArrayBuffers, ArrayBufferViews, and ReadableStreams as values.",
      "TypeError: KV put() accepts only strings, ArrayBuffers, ArrayBufferViews, and ReadableStreams as values.",
      null,
    ],
  },
  "put and delete return nothing": {
    run: async (kv) => [
      (await kv.put("put/a", "1")) === undefined,
      (await kv.delete("put/a")) === undefined,
    ],
    workersKV: [true, true],
  },
  "a value of 25 MiB": {
    run: async (kv) => {
      await kv.put("put/large", new Uint8Array(25 * 1024 * 1024).fill(7));
      let size = 0;
      for await (const chunk of await kv.get("put/large", "stream")) size += chunk.byteLength;
      return size;
    },
    workersKV: 26214400,
  },
  "a value of more than 25 MiB": {
    run: (kv) => errorOf(() => kv.put("put/larger", new Uint8Array(25 * 1024 * 1024 + 1))),
    workersKV: "Error: KV PUT failed: 413",
  },
  "delete removes a key, also if it is missing": {
    run: async (kv) => {
      await kv.put("delete/a", "1", { metadata: 1 });
      await kv.delete("delete/a");
      await kv.delete("delete/a");
      return [await kv.getWithMetadata("delete/a"), await kv.list({ prefix: "delete/" })];
    },
    workersKV: [
      { value: null, metadata: null, cacheStatus: null },
      { keys: [], list_complete: true, cacheStatus: null },
    ],
  },

  // Expiry
  "expirationTtl and expiration set the expiry": {
    run: async (kv) => {
      const now = Math.floor(Date.now() / 1000);
      await kv.put("expiry/ttl", "1", { expirationTtl: 100 });
      await kv.put("expiry/time", "1", { expiration: now + 200 });
      await kv.put("expiry/both", "1", { expirationTtl: 100, expiration: now + 200 });
      const { keys } = await kv.list({ prefix: "expiry/time" });
      return {
        ttl: await secondsLeft(kv, "expiry/ttl"),
        time: keys[0].expiration - now,
        both: await secondsLeft(kv, "expiry/both"),
      };
    },
    workersKV: { ttl: 100, time: 200, both: 100 },
  },
  "put removes the expiry": {
    run: async (kv) => {
      await kv.put("expiry/gone", "1", { expirationTtl: 100 });
      await kv.put("expiry/gone", "2");
      return kv.list({ prefix: "expiry/gone" });
    },
    workersKV: { keys: [{ name: "expiry/gone" }], list_complete: true, cacheStatus: null },
  },
  "a value that lives for one second": {
    run: (kv) =>
      errorOf(async () => {
        let before: string | null;
        let startMs: number;
        // On a busy machine, the second can be over before the read.
        do {
          startMs = Date.now();
          await kv.put("expiry/short", "1", { expirationTtl: 1 });
          before = await kv.get("expiry/short");
        } while (before === null && Date.now() - startMs >= 1000);
        await new Promise((resolve) => setTimeout(resolve, 1500));
        return [before, await kv.get("expiry/short")];
      }),
    workersKV: "Error: KV PUT failed: 400",
    store: { value: ["1", null] },
  },
  "options of other stores are ignored": {
    run: async (kv) => {
      // As the driver of unstorage passes them.
      await kv.put("foreign/none", "1", { expirationTtl: undefined, ttl: 0 });
      await kv.put("foreign/short", "1", { expirationTtl: 100, ttl: 5 });
      return [
        (await kv.list({ prefix: "foreign/none" })).keys,
        await secondsLeft(kv, "foreign/short"),
      ];
    },
    workersKV: [[{ name: "foreign/none" }], 100],
  },
  "an expiry in the past": {
    run: async (kv) => [
      await errorOf(() => kv.put("expiry/a", "1", { expirationTtl: 0 })),
      await errorOf(() => kv.put("expiry/a", "1", { expirationTtl: -5 })),
      await errorOf(() => kv.put("expiry/a", "1", { expiration: 1000 })),
    ],
    workersKV: [
      "Error: KV PUT failed: 400",
      "Error: KV PUT failed: 400",
      "Error: KV PUT failed: 400",
    ],
  },

  // Keys
  "unusual keys are kept apart": {
    run: async (kv) => {
      const keys = [
        "é",
        "🙂",
        "a b",
        "a+b",
        "a%2Fb",
        "a/b",
        "/a/",
        "a//b",
        "a?b=1",
        "a#b",
        "%",
        "...",
        '"',
      ];
      for (const key of keys) await kv.put(`key/${key}`, key);
      const read = await Promise.all(keys.map((key) => kv.get(`key/${key}`)));
      const { keys: listed } = await kv.list({ prefix: "key/" });
      const found = await kv.get(keys.map((key) => `key/${key}`));
      for (const key of keys) await kv.delete(`key/${key}`);
      const { keys: left } = await kv.list({ prefix: "key/" });
      return { read, listed: listed.map(({ name }) => name), bulk: [...found.values()], left };
    },
    workersKV: {
      read: [
        "\u00e9",
        "\ud83d\ude42",
        "a b",
        "a+b",
        "a%2Fb",
        "a/b",
        "/a/",
        "a//b",
        "a?b=1",
        "a#b",
        "%",
        "...",
        '"',
      ],
      listed: [
        'key/"',
        "key/%",
        "key/...",
        "key//a/",
        "key/a b",
        "key/a#b",
        "key/a%2Fb",
        "key/a+b",
        "key/a//b",
        "key/a/b",
        "key/a?b=1",
        "key/\u00e9",
        "key/\ud83d\ude42",
      ],
      bulk: [
        "\u00e9",
        "\ud83d\ude42",
        "a b",
        "a+b",
        "a%2Fb",
        "a/b",
        "/a/",
        "a//b",
        "a?b=1",
        "a#b",
        "%",
        "...",
        '"',
      ],
      left: [],
    },
  },
  "keys that are numbers": {
    run: async (kv) => {
      await kv.put(5, "five");
      const values = [await kv.get(5), await kv.get("5"), (await kv.getWithMetadata(5)).value];
      await kv.delete(5);
      return [...values, await kv.get("5")];
    },
    workersKV: ["five", "five", "five", null],
  },
  "keys that are not allowed": {
    run: async (kv) => {
      const calls = ["", ".", ".."].flatMap((key) => [
        errorOf(() => kv.get(key)),
        errorOf(() => kv.getWithMetadata(key)),
        errorOf(() => kv.put(key, "1")),
        errorOf(() => kv.delete(key)),
      ]);
      return Promise.all(calls);
    },
    workersKV: [
      "TypeError: Key name cannot be empty.",
      "TypeError: Key name cannot be empty.",
      "TypeError: Key name cannot be empty.",
      "TypeError: Key name cannot be empty.",
      'TypeError: "." is not allowed as a key name.',
      'TypeError: "." is not allowed as a key name.',
      'TypeError: "." is not allowed as a key name.',
      'TypeError: "." is not allowed as a key name.',
      'TypeError: ".." is not allowed as a key name.',
      'TypeError: ".." is not allowed as a key name.',
      'TypeError: ".." is not allowed as a key name.',
      'TypeError: ".." is not allowed as a key name.',
    ],
  },
  "a dot segment in a key": {
    run: (kv) =>
      errorOf(async () => {
        await kv.put("dots/../a", "1");
        return kv.get("dots/../a");
      }),
    workersKV: { value: "1" },
    binding: "Error: KV PUT failed: 400",
  },
  "a key of 512 bytes": {
    run: async (kv) => {
      await kv.put("é".repeat(256), "1");
      return kv.get("é".repeat(256));
    },
    workersKV: "1",
  },
  "a key of 513 bytes": {
    run: (kv) =>
      errorOf(async () => {
        await kv.put(`${"é".repeat(256)}a`, "1");
        return kv.get(`${"é".repeat(256)}a`);
      }),
    workersKV: "Error: KV PUT failed: 414",
    store: { value: "1" },
    binding: "Error: KV PUT failed: 414",
  },

  // Lists
  "list returns names, expiry and metadata": {
    run: async (kv) => {
      const expiration = Math.floor(Date.now() / 1000) + 1000;
      await kv.put("list/b", "1", { metadata: { a: "é" } });
      await kv.put("list/a", "1");
      await kv.put("list/c", "1", { expiration });
      const page = await kv.list({ prefix: "list/" });
      const last = page.keys.at(-1);
      last.expiration -= expiration;
      return page;
    },
    workersKV: {
      keys: [
        { name: "list/a" },
        { name: "list/b", metadata: { a: "\u00e9" } },
        { name: "list/c", expiration: 0 },
      ],
      list_complete: true,
      cacheStatus: null,
    },
  },
  "list accepts any prefix": {
    run: async (kv) => {
      await kv.put("prefix/ +é%2F&=#?a", "");
      const { keys } = await kv.list({ prefix: "prefix/ +é%2F&=#?" });
      return keys;
    },
    workersKV: [{ name: "prefix/ +é%2F&=#?a" }],
  },
  "list sorts by the bytes of UTF-8": {
    run: async (kv) => {
      const names = ["\u{10000}", "\uffff", "é", "z", "Z", "10", "9"];
      for (const name of names) await kv.put(`order/${name}`, "");
      const { keys } = await kv.list({ prefix: "order/" });
      return keys.map(({ name }) => name);
    },
    workersKV: [
      "order/10",
      "order/9",
      "order/Z",
      "order/z",
      "order/\u00e9",
      "order/\uffff",
      "order/\ud800\udc00",
    ],
  },
  "list returns pages": {
    run: async (kv) => {
      for (const name of ["a", "b", "c", "d"]) await kv.put(`pages/${name}`, "");
      const pages: unknown[] = [];
      for (let cursor; ;) {
        const page = await kv.list({ prefix: "pages/", limit: 2, cursor });
        pages.push([page.keys.map(({ name }) => name), page.list_complete, "cursor" in page]);
        if (page.list_complete) return pages;
        ({ cursor } = page);
      }
    },
    workersKV: [
      [["pages/a", "pages/b"], false, true],
      [["pages/c", "pages/d"], true, false],
    ],
  },
  "list ignores empty options": {
    run: async (kv) => {
      await kv.put("\u0001first", "");
      const pages = [
        await kv.list({ limit: 0, prefix: null, cursor: null }),
        await kv.list({ limit: -1, prefix: "", cursor: "" }),
        await kv.list({}),
        await kv.list(),
      ];
      return pages.map(({ keys }) => keys[0].name);
    },
    workersKV: ["\u0001first", "\u0001first", "\u0001first", "\u0001first"],
  },
  "list of nothing": {
    run: (kv) => kv.list({ prefix: "nothing/" }),
    workersKV: { keys: [], list_complete: true, cacheStatus: null },
  },
  "list with a limit over 1000": {
    run: (kv) => errorOf(() => kv.list({ prefix: "nothing/", limit: 1001 })),
    workersKV: "Error: KV GET failed: 400",
  },
  "list with an invalid cursor": {
    run: (kv) => errorOf(() => kv.list({ prefix: "nothing/", cursor: "?" })),
    workersKV: { value: { keys: [], list_complete: true, cacheStatus: null } },
    store: "Error: KV GET failed: 400",
  },

  // Consistency
  "a read after a write": {
    run: async (kv) => {
      const seen: unknown[] = [];
      for (const value of ["1", "2", "3"]) {
        await kv.put("again", value);
        seen.push(await kv.get("again"));
      }
      return seen;
    },
    workersKV: ["1", "2", "3"],
  },
};
