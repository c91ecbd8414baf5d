/** A client of the HTTP API that is generated from the OpenAPI document. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { GuardedStore } from "../edge/access/guarded-store.ts";
import { inRoot } from "../support/imports.ts";

/** Serves a store on loopback. Returns the environment of a client with a scoped token. */
async function serve(store: GuardedStore) {
  const server = createServer((request, response) => {
    void text(request).then(async (body) => {
      const headers = request.headers as Record<string, string>;
      const path = request.url!.replace("/shop/", `/${store.namespace}/`);
      const sent = { token: null, headers, ...(body !== "" && { body }) };
      const answer = await store.fetch(request.method!, path, sent);
      return response
        .writeHead(answer.status, Object.fromEntries(answer.headers))
        .end(await answer.text());
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const scope = {
    namespaces: [store.namespace],
    prefixes: ["visits"],
    can: ["read", "write"],
    ttl: "1h",
  };
  const created = await store.fetch("POST", "/v1/tokens", { body: JSON.stringify(scope) });
  const env = {
    ...process.env,
    no_proxy: "127.0.0.1",
    QUORUMKV_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    QUORUMKV_TOKEN: (await created.json<{ token: string }>()).token,
  };
  return { env };
}

async function run(
  program: string,
  args: string[],
  options: { env: NodeJS.ProcessEnv; cwd?: string },
) {
  const { stdout } = await promisify(execFile)(program, args, options).catch((error: unknown) => {
    // The compiler writes its errors to stdout.
    throw new Error(`${String(error)}${(error as { stdout: string }).stdout}`);
  });
  return stdout;
}

/** openapi-typescript needs the compiler API that TypeScript 7 lacks, so it gets the TypeScript of the schema generator. */
const generator = `
import { writeFileSync } from "node:fs";
import { registerHooks } from "node:module";

const parentURL = import.meta.resolve("ts-json-schema-generator");
registerHooks({
  resolve: (name, context, next) => next(name, name === "typescript" ? { ...context, parentURL } : context),
});
const { default: generate, astToString } = await import("openapi-typescript");
const document = await (await fetch(process.env.QUORUMKV_URL + "/openapi.json")).text();
writeFileSync("api.d.ts", astToString(await generate(document)));`;

const program = `
import createClient from "openapi-fetch";
import type { paths } from "./api.d.ts";

const api = createClient<paths, \`\${string}/\${string}json\`>({
  baseUrl: process.env.QUORUMKV_URL,
  headers: { Authorization: "Bearer " + process.env.QUORUMKV_TOKEN },
});
const path = { namespace: "shop" };
const increment = () =>
  api.POST("/v1/ns/{namespace}/txn", {
    params: { path },
    body: { then: [{ op: "increment", key: "visits", by: 2, max: 3 }] },
  });

const [result] = (await increment()).data?.results ?? [];
if (result?.op !== "increment") throw new Error("no increment");
const count: number = result.value;

const { error } = await increment();
if (error?.code !== "out_of_bounds") throw new Error("no error");
const refusal: [boolean, number | undefined] = [error.retryable, error.value];

const { data: page } = await api.GET("/v1/ns/{namespace}/keys", {
  params: { path, query: { prefix: "visits", values: "true" } },
});
if (typeof page !== "object" || !("keys" in page)) throw new Error("no page");
const keys: [string, string | undefined][] = page.keys.map(({ name, value }) => [name, value]);

// @ts-expect-error The types are not \`any\`.
void [page.keys[0].nmae];
// @ts-expect-error
void [result.created];
// @ts-expect-error
void [error.code === "out_of_bound"];
console.log(JSON.stringify({ count, refusal, keys }));`;

test("A client from openapi-typescript reads a list, a transaction and an error without a cast", async () => {
  const { env } = await serve(new GuardedStore());
  mkdirSync(inRoot("node_modules/.cache"), { recursive: true });
  // Node strips no types below node_modules, so the compiler emits the program.
  const cwd = mkdtempSync(inRoot("node_modules/.cache/generated-client-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const compilerOptions = { strict: true, module: "nodenext", types: ["node"], skipLibCheck: true };
  writeFileSync(
    join(cwd, "tsconfig.json"),
    JSON.stringify({ compilerOptions, files: ["program.mts"] }),
  );
  writeFileSync(join(cwd, "generator.mjs"), generator);
  writeFileSync(join(cwd, "program.mts"), program);
  await run(process.execPath, ["generator.mjs"], { env, cwd });
  await run(inRoot("node_modules/.bin/tsc"), [], { env, cwd });
  expect(JSON.parse(await run(process.execPath, ["program.mjs"], { env, cwd }))).toEqual({
    count: 2,
    refusal: [false, 2],
    keys: [["visits", "2"]],
  });
});
