import type { Surroundings } from "../cli-under-test.ts";

interface Item {
  readonly value: string | Uint8Array;
  readonly metadata?: unknown;
  readonly expiration?: number;
}

const base = "http://cloudflare.test/client/v4/accounts/acc/storage/kv/namespaces/src";

const failure = (status: number, message: string, headers = {}) =>
  Response.json({ success: false, errors: [{ code: 1, message }] }, { status, headers });

/** The part of Cloudflare's REST API that a migration uses, with one namespace. No request leaves the process. */
export class WorkersKVMock {
  readonly items = new Map<string, Item>();
  /** Keys that lists miss, as they do for a while after a write. */
  readonly unlisted = new Set<string>();
  jurisdiction: string | undefined;
  /** All requests, as "GET /keys". */
  readonly requests: string[] = [];
  /** Returns what happens instead of the normal response. */
  fault: (request: string) => Response | Error | null | Promise<null> = () => null;
  readonly #next: Surroundings["fetch"] & {};

  /** @param next handles the requests to other hosts. */
  constructor(next: Surroundings["fetch"] & {}) {
    this.#next = next;
  }

  readonly env = {
    CLOUDFLARE_API_BASE_URL: "http://cloudflare.test/client/v4",
    CLOUDFLARE_ACCOUNT_ID: "acc",
    CLOUDFLARE_API_TOKEN: "secret",
  };

  readonly fetch = async (url: string, init?: RequestInit): Promise<Response> => {
    if (!url.startsWith("http://cloudflare.test/")) return this.#next(url, init);
    const request = new Request(url, init);
    if (!url.startsWith(base)) return failure(404, "namespace not found");
    const { pathname, searchParams } = new URL(url.slice(base.length), "http://a");
    this.requests.push(`${request.method} ${pathname}`);
    const fault = await this.fault(`${request.method} ${pathname}`);
    if (fault instanceof Error) throw fault;
    if (fault !== null) return fault;
    if (request.headers.get("Authorization") !== "Bearer secret") {
      return failure(401, "Authentication error");
    }
    if (pathname === "/") {
      const result = { id: "src", title: "SOURCE", jurisdiction: this.jurisdiction };
      return Response.json({ success: true, errors: [], result });
    }
    if (pathname === "/keys") return this.#list(searchParams);
    if (pathname === "/bulk/get")
      return this.#readMany((await request.json<{ keys: string[] }>()).keys);
    const item = this.items.get(decodeURIComponent(pathname.replace("/values/", "")));
    return item === undefined
      ? failure(404, "get: 'key not found'")
      : new Response(item.value as string);
  };

  #list(query: URLSearchParams): Response {
    const [limit, start] = [Number(query.get("limit")), Number(query.get("cursor") ?? 0)];
    const names = [...this.items.keys()]
      .filter((name) => !this.unlisted.has(name))
      .toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
    const result = names.slice(start, start + limit).map((name) => {
      const { metadata, expiration } = this.items.get(name)!;
      return { name, metadata, expiration };
    });
    const cursor = start + limit < names.length ? String(start + limit) : "";
    return Response.json({ success: true, result, result_info: { count: result.length, cursor } });
  }

  #readMany(keys: readonly string[]): Response {
    if (keys.length > 100) return failure(400, "too many keys");
    const values = keys.map((key) => {
      const value = this.items.get(key)?.value ?? null;
      return [key, value === null ? null : Buffer.from(value).toString()] as const;
    });
    return Response.json({ success: true, result: { values: Object.fromEntries(values) } });
  }
}
