import { withoutCredentials } from "../../client/error.ts";
import { pause } from "../../client/time.ts";
import { parseExactJson } from "../../protocol/json/text.ts";
import { jurisdictionOf } from "../../protocol/limits.ts";
import { exitCodes, Failure } from "../failure.ts";
import { escapeControls, type Io } from "../io.ts";
import { reasonOf } from "../connection/reach.ts";

export interface SourceKey {
  readonly name: string;
  /** In seconds since 1970. */
  readonly expiration: number | null;
  readonly metadata: unknown;
}

/** Text if the source returns it as such. */
export type SourceValue = string | Uint8Array;

export interface SourceOptions {
  /** The API, such as `https://api.cloudflare.com/client/v4`. */
  readonly url: string;
  readonly account: string;
  readonly namespace: string;
  readonly token: string;
  /** Reports a pause between requests, with its reason. */
  readonly onPause: (ms: number, reason: string) => Promise<void>;
}

/** The JSON around each result and error of the API, except values. */
interface Envelope {
  readonly success?: unknown;
  readonly result?: unknown;
  readonly errors?: readonly ApiError[];
}

interface ApiError {
  readonly message: string;
}

interface Page {
  readonly result: readonly {
    readonly name: string;
    readonly expiration?: number | null;
    readonly metadata?: unknown;
  }[];
  readonly result_info?: { readonly cursor?: string | null } | null;
}

interface BulkResult {
  readonly result: { readonly values: Readonly<Record<string, string | null>> };
}

/** The most keys that one request can list, and read (developers.cloudflare.com/api/kv, 2026). */
const maxListedKeys = 1000;
export const maxReadKeys = 100;

/**
 * After 1200 requests of a user in five minutes, Cloudflare rejects all requests of that user for as long,
 * also those of the dashboard (developers.cloudflare.com/fundamentals/api/reference/limits, 2026).
 */
const maxRequests = 1000;
const periodMs = 5 * 60_000;

/** The shortest pause to report: at full speed there are many short ones. */
const minReportedMs = 1000;

/** Longer than that, since another program may have reached the limit. */
const retryMs = periodMs + 60_000;
const maxPauseMs = 30_000;

/** The time for a whole response, which can have 25 MiB. */
const timeoutMs = 120_000;

/** A namespace of Workers KV, as Cloudflare's REST API shows it. */
export class WorkersKVSource {
  readonly #fetch: Io["fetch"];
  readonly #url: string;
  /** Names the API in messages. */
  readonly #address: string;
  readonly #id: string;
  readonly #token: string;
  readonly #onPause: SourceOptions["onPause"];
  /** The times of the last requests, as many as one period may have. */
  readonly #sentMs: number[] = [];
  #hasResponded = false;

  constructor(fetch: Io["fetch"], { url, account, namespace, token, onPause }: SourceOptions) {
    this.#fetch = fetch;
    this.#onPause = onPause;
    const [accountPart, namespacePart] = [account, namespace].map(encodeURIComponent);
    this.#url = `${url.replace(/\/+$/, "")}/accounts/${accountPart}/storage/kv/namespaces/${namespacePart}`;
    this.#address = withoutCredentials(url);
    this.#id = namespace;
    this.#token = token;
  }

  /** Returns the jurisdiction that the namespace is restricted to; null without one. */
  async jurisdiction(): Promise<string | null> {
    const response = await this.#request("", undefined, [403, 404]);
    // Cloudflare then refuses the list of keys too. A quorumkv store does not, and has the jurisdiction in the id.
    if (!response.ok) return jurisdictionOf(this.#id);
    const { result } = await this.#parse<{ result: { jurisdiction?: string | null } }>(response);
    return result.jurisdiction || null;
  }

  /** Yields all keys, in the order of their bytes in UTF-8. */
  async *keys(): AsyncGenerator<SourceKey> {
    let cursor = "";
    let previous: string | null = null;
    do {
      const query = new URLSearchParams({
        limit: String(maxListedKeys),
        ...(cursor && { cursor }),
      });
      const response = await this.#request(`/keys?${query.toString()}`);
      const { result, result_info: info } = await this.#parse<Page>(response);
      for (const { name, expiration = null, metadata = null } of result) {
        // The comparison with the store depends on the order, and could otherwise delete keys.
        if (previous !== null && compareKeys(previous, name) >= 0) {
          throw sourceError("the source does not list its keys in order");
        }
        previous = name;
        yield { name, expiration, metadata };
      }
      cursor = info?.cursor ?? "";
    } while (cursor !== "");
  }

  /**
   * Reads the values of up to 100 keys, with null for those that have none. Yields texts together, and any
   * other value alone, since each can have 25 MiB.
   */
  async *values(
    names: readonly string[],
  ): AsyncGenerator<ReadonlyMap<string, SourceValue | null>, void> {
    const texts = names.length > 1 ? await this.#texts(names) : null;
    const found = new Map<string, string | null>();
    for (const name of names) {
      const text = texts?.[name];
      // The replacement character can stand for bytes that are not text.
      if (text !== undefined && text?.includes("\ufffd") !== true) found.set(name, text);
    }
    if (found.size > 0) yield found;
    for (const name of names) {
      if (!found.has(name)) yield new Map([[name, await this.#value(name)]]);
    }
  }

  /** Returns null if a value is not text, or the values are too large for one response. */
  async #texts(names: readonly string[]): Promise<Readonly<Record<string, string | null>> | null> {
    const response = await this.#request("/bulk/get", JSON.stringify({ keys: names }), [400, 413]);
    if (!response.ok) return null;
    const { values } = (await this.#parse<BulkResult>(response)).result;
    return Object.assign(Object.create(null), values) as typeof values;
  }

  async #value(name: string): Promise<Uint8Array | null> {
    const response = await this.#request(`/values/${encodeURIComponent(name)}`, undefined, [404]);
    if (!response.ok) return null;
    // The API sends each value as application/octet-stream.
    if (/html|json/.test(response.headers.get("Content-Type") ?? "")) {
      throw sourceError(this.#describeForeign(response, await response.text()));
    }
    return new Uint8Array(await response.arrayBuffer());
  }

  async #parse<Content>(response: Response): Promise<Content> {
    const text = await response.text();
    const envelope = parseEnvelope(text);
    if (envelope?.success === true && envelope.result) return envelope as Content;
    throw sourceError(this.#describeForeign(response, text));
  }

  #describeForeign({ status, redirected, url }: Response, text: string): string {
    const origin = redirected ? `${withoutCredentials(url)} after a redirect` : this.#address;
    return `the response is not from the API of Workers KV: status ${status}: ${quote(text)} (from ${origin})`;
  }

  /** @param accepted the error statuses that the caller handles. */
  async #request(path: string, body?: string, accepted: readonly number[] = []): Promise<Response> {
    const endMs = Date.now() + retryMs;
    for (let attempt = 0; ; attempt++) {
      const { response, problem, retryAfterMs } = await this.#attempt(path, body, accepted);
      if (problem === null) return response!;
      const pauseMs = retryAfterMs ?? Math.min(maxPauseMs, 500 * 2 ** attempt);
      // Without any response so far, an address or a setting is wrong.
      const canRetry =
        response === null ? this.#hasResponded : response.status === 429 || response.status >= 500;
      if (!canRetry || Date.now() + pauseMs > endMs) throw sourceError(problem);
      if (pauseMs > 0) await this.#onPause(pauseMs, problem);
      await pause(pauseMs);
    }
  }

  /** Waits before a request that would exceed the limit. */
  async #keepRate(): Promise<void> {
    const oldestMs =
      this.#sentMs.length < maxRequests ? Number.NEGATIVE_INFINITY : this.#sentMs.shift()!;
    const remainingMs = oldestMs + periodMs - Date.now();
    if (remainingMs > 0) {
      if (remainingMs >= minReportedMs) {
        await this.#onPause(remainingMs, "Cloudflare limits API requests");
      }
      await pause(remainingMs);
    }
    this.#sentMs.push(Date.now());
  }

  async #attempt(
    path: string,
    body: string | undefined,
    accepted: readonly number[],
  ): Promise<Attempt> {
    await this.#keepRate();
    try {
      const response = await this.#fetch(this.#url + path, {
        headers: { Authorization: `Bearer ${this.#token}`, "Content-Type": "application/json" },
        signal: AbortSignal.timeout(timeoutMs),
        ...(body === undefined ? {} : { method: "POST", body }),
      });
      this.#hasResponded = true;
      // Read here, so that an interruption is repaired too.
      const bytes = await response.arrayBuffer();
      // Some statuses allow no body, not even an empty one.
      const complete = new Response(bytes.byteLength === 0 ? null : bytes, response);
      const retryAfter = response.headers.get("Retry-After") ?? "";
      // The header can also contain a date.
      const retryAfterMs = /^\d+$/.test(retryAfter) ? Number(retryAfter) * 1000 : null;
      const problem = await this.#findProblem(response, complete, accepted);
      return { response: complete, problem, retryAfterMs };
    } catch (error) {
      const problem = `no response from the source: ${reasonOf(error)}`;
      return { response: null, problem, retryAfterMs: null };
    }
  }

  /**
   * Returns null for a success, and for an accepted error of the API. The 404 of a proxy would otherwise delete a key.
   *
   * @param complete a copy of the response with its body.
   */
  async #findProblem(
    response: Response,
    complete: Response,
    accepted: readonly number[],
  ): Promise<string | null> {
    const { status, redirected } = response;
    if (status === 200 && !redirected) return null;
    const text = await complete.text();
    const { success, errors } = parseEnvelope(text) ?? {};
    const isFromApi = success === false && !redirected;
    // After the other accepted statuses, the caller only tries another request.
    if (accepted.includes(status) && (isFromApi || status !== 404)) return null;
    if (status < 400 || redirected) return this.#describeForeign(response, text);
    if (isFromApi && Array.isArray(errors)) return describeError(status, errors);
    return `the source returned status ${status}: ${quote(text)} (from ${this.#address})`;
  }
}

interface Attempt {
  readonly response: Response | null;
  /** Null if the caller can use the response. */
  readonly problem: string | null;
  readonly retryAfterMs: number | null;
}

/** Compares the bytes in UTF-8. Strings compare by UTF-16, which differs beyond U+FFFF. */
export const compareKeys = (a: string, b: string): number =>
  Buffer.compare(Buffer.from(a), Buffer.from(b));

export const sourceError = (message: string): Failure =>
  new Failure("source_failed", exitCodes.failed, message);

const quote = (text: string): string => escapeControls(text.slice(0, 200));

function parseEnvelope(text: string): Envelope | null {
  try {
    return parseExactJson(text) as Envelope | null;
  } catch {
    return null;
  }
}

function describeError(status: number, errors: readonly ApiError[]): string {
  const detail = errors.map(({ message }) => message).join("; ");
  const isRefused = status === 401 || status === 403;
  const advice = isRefused ? ". The token needs the permission Workers KV Storage Read" : "";
  return `the source returned status ${status}: ${detail}${advice}`;
}
