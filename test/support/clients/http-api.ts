import { expect } from "vitest";
import type { ApiDescription } from "../manual/api-description.ts";
import { type Fetch, retryingFetch } from "./retrying-fetch.ts";

export interface ApiResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  /** The size of the body, in bytes. */
  readonly size: number;
  /** The parsed body; null if it is not JSON. */
  readonly json: unknown;
}

type Body = string | Uint8Array<ArrayBuffer> | null;

/** A client for one namespace of a cluster. It retries after the errors that a slow machine can cause. */
export class HttpApi {
  readonly #url: string;
  readonly #namespace: string;
  readonly #description: ApiDescription | null;
  #fetch: Fetch = retryingFetch;

  /** @param description the description that all responses must match. */
  constructor(url: string, namespace = "default", description: ApiDescription | null = null) {
    this.#url = url;
    this.#namespace = namespace;
    this.#description = description;
  }

  /** This client without retries and their headers, for a request whose first response is the subject of a test. */
  get once(): HttpApi {
    const api = new HttpApi(this.#url, this.#namespace, this.#description);
    api.#fetch = fetch;
    return api;
  }

  /** @param path the path below the namespace. */
  send(
    method: string,
    path: string,
    body: Body = null,
    headers: Record<string, string> = {},
  ): Promise<ApiResponse> {
    return this.ask(method, `/v1/ns/${this.#namespace}${path}`, body, headers);
  }

  async ask(
    method: string,
    path: string,
    body: Body = null,
    headers: Record<string, string> = {},
  ): Promise<ApiResponse> {
    const response = await this.#fetch(this.#url + path, {
      method,
      body,
      headers,
      redirect: "manual",
    });
    const bytes = new Uint8Array(await response.arrayBuffer());
    const text = bytes.byteLength < 1_000_000 ? new TextDecoder().decode(bytes) : "";
    this.#description?.check(method, path, response, text);
    const isJson = text !== "" && /[/+]json/.test(response.headers.get("Content-Type") ?? "");
    return {
      status: response.status,
      headers: response.headers,
      text,
      size: bytes.byteLength,
      json: isJson ? JSON.parse(text) : null,
    };
  }

  put(key: string, value: Body, headers: Record<string, string> = {}): Promise<ApiResponse> {
    return this.send("PUT", `/keys/${key}`, value, headers);
  }

  get(key: string, headers: Record<string, string> = {}): Promise<ApiResponse> {
    return this.send("GET", `/keys/${key}`, null, headers);
  }

  delete(key: string, headers: Record<string, string> = {}): Promise<ApiResponse> {
    return this.send("DELETE", `/keys/${key}`, null, headers);
  }

  /** Sends requests like `GET 200`: a method, and the status that it must return. */
  async answers(path: string, ...methods: string[]): Promise<void> {
    for (const each of methods) {
      const [method = ""] = each.split(" ");
      const { status, text } = await this.send(method, path);
      expect(`${method} ${status}`, text).toBe(each);
    }
  }

  /** Returns the names of the keys in a list. */
  async names(query: string): Promise<string[]> {
    const { json } = await this.send("GET", `/keys?${query}`);
    return (json as { keys: { name: string }[] }).keys.map(({ name }) => name);
  }

  /** Puts a key by its path, and checks the name of the stored key. */
  async storesAs(path: string, name: string): Promise<void> {
    await this.put(path, "1");
    const { json } = await this.send("POST", "/get", JSON.stringify({ keys: [name] }));
    expect(json).toMatchObject({ keys: [{ name, found: true }] });
  }

  /** Returns whether a condition of a transaction holds. */
  async holds(condition: object): Promise<boolean> {
    const { json } = await this.send(
      "POST",
      "/txn",
      JSON.stringify({ if: [condition], then: [], else: [] }),
    );
    return (json as { succeeded: boolean }).succeeded;
  }

  /** Executes operations, which must succeed. Returns their results. */
  async transact(...then: object[]): Promise<unknown[]> {
    const { status, text, json } = await this.send("POST", "/txn", JSON.stringify({ then }));
    expect(status, text).toBe(200);
    return (json as { results: unknown[] }).results;
  }

  /** Returns all changed keys, as reported by a watch. */
  async watched(query: string): Promise<string[]> {
    const { json } = await this.send("GET", `/watch?${query}&from=0&wait=30s`);
    return (json as { events: { key: string }[] }).events.map(({ key }) => key);
  }

  /** Sends a request that must fail with this code, and with the outcome `not_applied`. */
  async fails(
    code: string,
    method: string,
    path: string,
    body: Body = null,
    headers: Record<string, string> = {},
  ): Promise<void> {
    const { status, json, headers: answered } = await this.ask(method, path, body, headers);
    expect(answered.get("Content-Type")).toBe("application/problem+json");
    expect(json).toMatchObject({ code, status, outcome: "not_applied" });
  }
}
