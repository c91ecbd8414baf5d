/** Compiles the code of users against the package's declarations, where only the entries of `exports` can be named. */
import { execFile } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { projectFiles } from "../src/cli/init/files.ts";

const root = join(import.meta.dirname, "..");
let project: string;

/** Returns the errors. */
const tsc = (...args: readonly string[]): Promise<string[]> =>
  promisify(execFile)(join(root, "node_modules/.bin/tsc"), args, { cwd: project }).then(
    () => [],
    (error: unknown) => (error as { stdout: string }).stdout.match(/^\S.*/gm) ?? [String(error)],
  );

function write(path: string, text: string): void {
  mkdirSync(dirname(join(project, path)), { recursive: true });
  writeFileSync(join(project, path), text);
}

beforeAll(async () => {
  project = mkdtempSync(join(tmpdir(), "quorumkv-types-"));
  const installed = join(project, "node_modules/quorumkv");
  const types = ["--noCheck", "--outDir", join(installed, "dist/types")];
  expect(await tsc("-p", join(root, "src/package/tsconfig.json"), ...types)).toEqual([]);
  cpSync(join(root, "package.json"), join(installed, "package.json"));
  for (const name of ["zod", "unstorage", "miniflare", "@cloudflare", "@types"])
    symlinkSync(join(root, "node_modules", name), join(project, "node_modules", name), "junction");
});

afterAll(() => rmSync(project, { recursive: true, force: true }));

test("A copy of the ledger compiles in a new project, unless its logic is async", async () => {
  const files = projectFiles({ name: "app", packedFile: "quorumkv.tgz", devToken: "" });
  write("tsconfig.json", files["tsconfig.json"]!);
  // Stands for the result of `wrangler types`.
  write(
    "worker-configuration.d.ts",
    `/// <reference types="@cloudflare/workers-types" />
    ${readFileSync(join(root, "docs/ledger-env.d.ts"), "utf8").replaceAll("examples/ledger/", "")}`,
  );
  cpSync(join(root, "docs/examples/ledger/src"), join(project, "src"), { recursive: true });
  expect(await tsc()).toEqual([]);

  const logic = readFileSync(join(project, "src/auction.ts"), "utf8");
  write(
    "src/auction.ts",
    logic.replace(/function (apply.*): Result/, "async function $1: Promise<Result>"),
  );
  expect(await tsc()).toEqual([expect.stringMatching(/^src\/combiner.ts.*Promise<Result>/)]);
});

const head = `
  import { z } from "zod";
  import { QuorumKV, QuorumKVError } from "quorumkv";
  import { quorumkvStorage } from "quorumkv/better-auth";
  import { collection, transact } from "quorumkv/collection";
  import { faultsOf } from "quorumkv/faults";
  import { history } from "quorumkv/history";
  import KeyvQuorumKV from "quorumkv/keyv";
  import { QuorumKVEvents } from "quorumkv/mcp";
  import { mirror } from "quorumkv/mirror";
  import { Namespaces, Tokens } from "quorumkv/namespaces";
  import { queue, tenantScheduler } from "quorumkv/queue";
  import * as limits from "quorumkv/rate-limit";
  import { asRedis, asUpstash } from "quorumkv/redis";
  import { startCluster } from "quorumkv/testing";
  import driver from "quorumkv/unstorage";
  import { createApp, protectedWorker } from "quorumkv/worker";
  import { asKVNamespace } from "quorumkv/workers-kv";

  declare const kv: QuorumKV;
  const User = z.object({ mail: z.string(), age: z.number() });
  const users = collection("users", User, { strict: true, unique: { mail: (user) => user.mail }, index: { age: (user) => [user.age, user.mail] } });
  const plain = collection("plain", User, { unique: { mail: (user) => user.mail }, index: { age: (user) => user.age } });
  const jobs = queue("jobs", User);
  declare const tx: Parameters<Parameters<typeof transact>[1]>[0];
  declare const any: never;

  /** Replaces a method with its result. A union with \`unknown\` would hide its other members. */
  type Known<T> = unknown extends T ? never : T extends (...values: never) => infer Result ? Known<Awaited<Result>> : T;
  /** The elements of arrays and generators, and the fields and results of other objects. */
  type Inside<T> = T extends readonly (infer Element)[] | AsyncIterable<infer Element> ? Known<Element>
    : T extends ReadonlyMap<unknown, infer Value> ? Known<Value>
    : T extends ArrayBuffer | ArrayBufferView | AbortSignal | Response | Date ? never
    : T extends object ? { [Name in keyof T]-?: Known<T[Name]> }[keyof T] : never;
  declare function inside<T>(value: T): Inside<T>;`;

/** Everything that a library can get from the package. Overloads other than the last need a call of their own. */
const results = [
  "kv",
  "new QuorumKVError(any, any)",
  'kv.entry("a")',
  'kv.getWithMetadata("a")',
  "kv.list({ values: true })",
  "kv.watch()",
  'kv.txn().put("a", "b")',
  'kv.txn().get("a").increment("n").touch("a", { ttl: 1 }).delete("a").commit()',
  'kv.txn().check(any).put("a", "b").otherwise().get("a", "json").commit()',
  'history(kv, "a")',
  'mirror(kv, { key: "a", maxStaleness: 5 })',
  'mirror<{ on: boolean }>(kv, { prefix: "a/", maxStaleness: 5, type: "json" })',
  "tx",
  ...["users", "plain", "jobs"].flatMap((name) => [name, `${name}(kv)`, `${name}(tx)`]),
  'collection("bare", User, { strict: true })',
  'users(kv).list({ index: "age" })',
  'transact(kv, (each) => users(each).get("a"))',
  "jobs(kv).dead",
  "tenantScheduler(jobs, any)",
  'new Namespaces("")',
  'new Namespaces("").list()',
  'new Tokens("", any)',
  "quorumkvStorage(kv)",
  "faultsOf(any)",
  "new KeyvQuorumKV(any)",
  "new QuorumKVEvents(any, any)",
  "{ ...limits }",
  "new limits.QuorumKVLimits(any, any)",
  "limits.rateLimitBinding(any, any)",
  "limits.asMemcached(any, any)",
  "asRedis(kv)",
  "asUpstash(kv)",
  "asKVNamespace(kv)",
  'driver({ client: kv, base: "app" })',
  "startCluster()",
  "createApp()",
  "protectedWorker",
];

test("A library with `declaration: true` can export each result, and its parts", async () => {
  const lines = results.flatMap((result, i) =>
    [0, 1, 2, 3, 4, 5].map(
      (depth) =>
        `export const result${i}_${depth} = async () => ${"inside(".repeat(depth)}await (${result})${")".repeat(depth)};`,
    ),
  );
  write("library/index.mts", [...lines, head].join("\n"));
  const compilerOptions = {
    declaration: true,
    emitDeclarationOnly: true,
    strict: true,
    skipLibCheck: true,
    target: "esnext",
    lib: ["esnext"],
    module: "nodenext",
    types: ["@cloudflare/workers-types", "node"],
  };
  write("library/tsconfig.json", JSON.stringify({ compilerOptions }));
  const errors = await tsc("-p", "library");
  expect(errors.map((error) => `${lines[Number(/\d+/.exec(error)) - 1]} ${error}`)).toEqual([]);
});
