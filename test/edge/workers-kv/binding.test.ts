import { describe, expect, test, vi } from "vitest";
import type { StoreProps } from "../../../src/edge/access/props.ts";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import { createNamespaceService } from "../../../src/edge/workers-kv/binding.ts";
import { lifetime } from "../edge-under-test.ts";
import { onRealStores, StoreUnderTest } from "../store-under-test.ts";

onRealStores();

const service = createNamespaceService();

/** A store, and the requests that workerd sends for the calls of a KVNamespace. */
class Binding extends StoreUnderTest {
  readonly #props: StoreProps | null;
  readonly #vars: Partial<EdgeBindings>;

  constructor(props: StoreProps | null = {}, vars: Partial<EdgeBindings> = {}) {
    super();
    this.#props = props && { namespace: this.store.namespace, ...props };
    this.#vars = vars;
  }

  call(method: string, path: string, body?: string, headers: Record<string, string> = {}) {
    const request = new Request(`https://fake-host/${path}`, {
      method,
      headers,
      ...(body === undefined ? {} : { body }),
    });
    const env = { ...(this.store.env as object as EdgeBindings), ...this.#vars };
    const context = { ...lifetime, ...(this.#props && { props: this.#props }) };
    return service.fetch(request, env, context);
  }

  /** Returns the message of an error as its caller gets it. */
  async error(...call: Parameters<Binding["call"]>): Promise<string> {
    const { status, statusText } = await this.call(...call);
    return `${status} ${statusText}`;
  }
}

describe("The service of a KVNamespace", () => {
  test("shares its values with the HTTP API", async () => {
    const binding = new Binding();
    await binding.put("a%2Fb", "1", { "KV-Metadata": '{"by":"\\u00e9"}' });
    const response = await binding.call("GET", "a%2Fb?urlencoded=true");
    expect(response.headers.get("CF-KV-Metadata")).toBe('{"by":"\\u00e9"}');
    expect(await response.text()).toBe("1");
    const query = "urlencoded=true&expiration_ttl=1";
    await binding.call("PUT", `c%252F?${query}`, "2", { "CF-KV-Metadata": "[1.50]" });
    const stored = await binding.get("c%252F");
    expect(stored.headers.get("KV-Metadata")).toBe("[1.50]");
    expect(await stored.text()).toBe("2");
    binding.pass(1001);
    expect(await binding.valueOf("c%2F")).toBeNull();
  });

  test("lists metadata as text", async () => {
    const binding = new Binding();
    for (const key of ["a", "b", "c"]) await binding.put(key, "", { "KV-Metadata": '"x"' });
    const first = await (await binding.call("GET", "?key_count_limit=2&prefix=")).json();
    expect(first).toEqual({
      keys: ["a", "b"].map((name) => ({ name, metadata: '"x"' })),
      list_complete: false,
      cursor: expect.any(String),
    });
    const { cursor } = first as { readonly cursor: string };
    const rest = await binding.call("GET", `?cursor=${encodeURIComponent(cursor)}`);
    expect(await rest.json()).toMatchObject({ keys: [{ name: "c" }], list_complete: true });
  });

  test("has the rights in the props of the binding", async () => {
    const vars = { KV_ROOT_TOKEN: "x".repeat(40) };
    const binding = new Binding({ prefix: "cart/", can: ["read"] }, vars);
    expect(await binding.error("GET", "cart%2F1")).toMatch(/^404/);
    expect(await binding.error("GET", "other")).toMatch(
      /^403 the binding has the read permission only/,
    );
    expect(await binding.error("PUT", "cart%2F1", "1")).toMatch(
      /^403 .* needs the write permission/,
    );
    expect(await binding.error("DELETE", "cart%2F1")).toMatch(/^403/);
    expect(await binding.error("GET", "")).toMatch(/^403/);
    expect(await binding.error("GET", "?prefix=cart/")).toMatch(/^200/);
    const keys = JSON.stringify({ keys: ["cart/1", "other"] });
    expect(await binding.error("POST", "bulk/get", keys)).toMatch(/^403/);
    const withoutProps = new Binding(null, vars);
    expect(await withoutProps.error("GET", "a")).toBe(
      "401 this store has access control, so the binding needs props",
    );
    const misspelt = new Binding({ prefixes: ["a"] } as StoreProps);
    expect(await misspelt.error("GET", "a")).toContain("unknown field prefixes");
  });

  test("reads several values", async () => {
    const binding = new Binding();
    await binding.put("__proto__", "[1]", { "KV-Metadata": "12345678901234567890" });
    const read = async (body: object) =>
      (await binding.call("POST", "bulk/get", JSON.stringify(body))).text();
    const keys = ["__proto__", "none"];
    expect(await read({ keys })).toBe('{"__proto__":"[1]","none":null}');
    expect(await read({ keys, type: "json", withMetadata: true, cacheTtl: "60" })).toBe(
      '{"__proto__":{"value":[1],"metadata":12345678901234567890},"none":null}',
    );
    expect(await read({ keys: [] })).toBe("{}");
  });

  test("names the mistake in an error", async () => {
    const binding = new Binding();
    await binding.put("%C3%A9", "{");
    const long = JSON.stringify("x".repeat(1100));
    const errors = [
      await binding.error("PUT", "a", "1", { "CF-KV-Metadata": long }),
      await binding.error("PUT", "a?expiration_ttl=0", "1"),
      await binding.error("POST", "bulk/get", '{"keys":["a"],"type":"stream"}'),
      await binding.error("POST", "bulk/get", '{"keys":["é"],"type":"json"}'),
      await binding.error("POST", "bulk/get", "{"),
      await binding.error("PATCH", "a", "1"),
    ];
    expect(errors).toEqual([
      expect.stringMatching(/^413 metadata has 1102 bytes/),
      expect.stringMatching(/^400 expiration_ttl must be/),
      '400 type: must be "text" or "json", not "stream"',
      '400 the value of "?" is not JSON',
      expect.stringMatching(/^400 /),
      "405 Method Not Allowed",
    ]);
  });

  test("reads the body before it returns an error, which would be lost otherwise", async () => {
    const { store } = new StoreUnderTest();
    const url = "https://fake-host/a?expiration_ttl=0";
    const request = new Request(url, { method: "PUT", body: "1" });
    const context = { ...lifetime, props: { namespace: store.namespace } };
    const { status } = await service.fetch(request, store.env, context);
    expect([status, request.bodyUsed]).toEqual([400, true]);
  });

  test("reports a defect without its details", async () => {
    const report = vi.spyOn(console, "error").mockImplementation(() => {});
    const limit = () => {
      throw new Error("a defect");
    };
    const binding = new Binding({}, { RATE_LIMIT: { limit } });
    expect(await binding.error("GET", "a")).toBe("500 Internal Server Error");
    expect(report).toHaveBeenCalledOnce();
    report.mockRestore();
  });
});
