// @module-tag long
/** Generated clients and SSE clients of other projects, on workerd, with the options that the manual names. */
import { copyFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { maxWaitMs } from "../support/eventually.ts";
import { read } from "../support/imports.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { createProject, run } from "./user-project.ts";

let project: string;
let cluster: Cluster;

const write = (name: string, text: string): void => writeFileSync(join(project, name), text);
const open = (namespace: string) =>
  new QuorumKV({ url: cluster.url, namespace, retryMs: maxWaitMs });

/** The example in a page of the reference that contains a word. */
const exampleWith = (page: string, word: string): string =>
  read(`docs/reference/${page}`)
    .match(/(?<=^```js\n)[^]*?(?=^```)/gm)!
    .find((code) => code.includes(word))!;

beforeAll(async () => {
  project = await createProject(
    "@hey-api/openapi-ts@0.99.0",
    "orval@8.48.0",
    "openapi-typescript@7.13.0",
    "openapi-fetch@0.17.0",
    "typescript@5.9.3",
    "undici@7.30.1",
    "eventsource@5.1.9",
    "eventsource2@npm:eventsource@2.0.2",
    "@microsoft/fetch-event-source@2.0.1",
  );
  cluster = await startCluster({ vars: steadyTimers });
  write("openapi.json", await (await fetch(`${cluster.url}/openapi.json`)).text());
  const orvalConfig = exampleWith("api-reference.md", "urlEncodeParameters");
  write("orval.config.mjs", orvalConfig.replaceAll("http://127.0.0.1:8787", cluster.url));
});

afterAll(async () => {
  await cluster.stop();
  rmSync(project, { recursive: true });
});

/** Each program puts `file`, gets it as `data`, and imports `exported`. */
const generators = [
  {
    name: "hey-api",
    command: "openapi-ts -i ./openapi.json -o hey --no-log-file",
    program: `
      import { getKey, import_, putKey } from "./hey";
      await putKey({ baseUrl, path: { namespace, key }, body: file });
      const { data } = await getKey({ baseUrl, path: { namespace, key }, parseAs: "blob" });
      await import_({ baseUrl, path: { namespace }, query: { overwrite: "true" }, body: exported });`,
  },
  {
    name: "orval",
    command: "orval",
    program: `
      import { _import, getKey, putKey } from "./store";
      await putKey(namespace, key, file);
      const { data } = await getKey(namespace, key);
      await _import(namespace, exported, { overwrite: "true" });`,
  },
  {
    name: "openapi-fetch",
    command: "openapi-typescript openapi.json -o quorumkv.d.ts",
    program: `
      import createClient from "openapi-fetch";
      import type { paths } from "./quorumkv";
      const api = createClient<paths>({ baseUrl });
      ${exampleWith("api-reference.md", "bodySerializer")}
      await api.POST("/v1/ns/{namespace}/import", { params: { ...params, query: { overwrite: "true" } }, body: "", bodySerializer: () => exported });`,
  },
];

test.each(generators)(
  "A client of $name puts and gets bytes under a key with #, % and /, and imports an export",
  async ({ name, command, program }) => {
    const [kv, key, bytes] = [open(name), "USER#1/50%25", [0, 255, 128, 10, 34]];
    await kv.put("USER", "untouched");
    await open("default").put("exported", "ü");
    const source = `
      const [baseUrl, namespace, key] = ${JSON.stringify([cluster.url, name, key])};
      const file = new Blob([Uint8Array.of(${bytes.join()})]);
      const exported = await (await fetch(baseUrl + "/v1/ns/default/export")).blob();
      ${program}
      console.log(new Uint8Array(await (data as Blob).arrayBuffer()).join());`;
    write("program.ts", source);
    await run(project, "npx", ...command.split(" "));
    const check =
      "tsc --noEmit --strict --skipLibCheck --target esnext --module preserve program.ts";
    await run(project, "npx", ...check.split(" "));
    const files = { absWorkingDir: project, entryPoints: ["program.ts"], outfile: "program.js" };
    await build({ ...files, bundle: true, format: "esm" });

    expect(await run(project, process.execPath, "program.js")).toBe(`${bytes.join()}\n`);
    const stored = await fetch(`${cluster.url}/v1/ns/${name}/keys/${encodeURIComponent(key)}`);
    expect([...(await stored.bytes())]).toEqual(bytes);
    expect(stored.headers.get("Content-Type")).toBe("application/octet-stream");
    expect([await kv.get("USER"), await kv.get("exported")]).toEqual(["untouched", "ü"]);
  },
);

test("SSE clients get a change although their connection breaks inside its event", async () => {
  for (const key of ["a", "b"]) await open("watched").put(key, "x");
  copyFileSync(
    join(import.meta.dirname, "programs/cut-events.mjs"),
    join(project, "cut-events.mjs"),
  );
  const url = `${cluster.url}/v1/ns/watched/watch?from=0`;
  const once = { inData: "a,b", afterData: "a,b", inId: "a,b", afterId: "a,b" };
  expect(JSON.parse(await run(project, process.execPath, "cut-events.mjs", url))).toEqual({
    undici: once,
    "eventsource 5": once,
    "eventsource 2": { ...once, afterData: "a,a,b", inId: "a,a,b" },
    // This client adopts the id of an event that it then discards. No order of the fields prevents that.
    "fetch-event-source": { ...once, afterId: "b" },
    "fetch-event-source as in the manual": once,
  });
});
