/** Runs the manual's example of a schema change. */
import { readFileSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { compileFunction } from "node:vm";
import { expect, test } from "vitest";
import { z } from "zod";
import { collection } from "../../src/structures/collection.ts";
import { withStore } from "./store.ts";

const page = readFileSync(new URL("../../docs/reference/collections.md", import.meta.url), "utf8");
const example = /^### Replace a field$.*?^```ts\n(.*?)^```$/ms.exec(page)![1]!;

test("The conversion in the manual keeps the role of a record that is updated before its rewrite", () =>
  withStore(async ({ kv }) => {
    // A comment after a call shows its result.
    const checked = example.replaceAll(/^(.*); \/\/ (["{].*)$/gm, "expect($1).toEqual($2);");
    const body = stripTypeScriptTypes(`async function run() {\n${checked}}`);
    const run = compileFunction(`${body}; return run();`, ["kv", "z", "collection", "expect"]);
    await (run as (...values: unknown[]) => Promise<void>)(kv, z, collection, expect);
    const { keys } = await kv.list({ prefix: "members/", values: true, type: "json" });
    expect(keys.map(({ value }) => value)).toEqual([
      { name: "Anna", role: "admin" },
      { name: "Bob", role: "member" },
    ]);
    expect.assertions(3);
  }));

test("An update of a renamed field keeps the unknown fields, at each depth", () =>
  withStore(async ({ kv }) => {
    const Rollout = z
      .object({ pct: z.number().optional(), percent: z.number().optional() })
      .transform(({ pct, ...rest }) => (pct === undefined ? rest : { ...rest, percent: pct }));
    const flags = collection("flags", z.object({ rollout: Rollout }))(kv);
    await kv.put("flags/a", { pct: 9, rollout: { seed: 7, pct: 1, owner: "ann" } });
    await flags.update("a", () => ({ rollout: { percent: 5 } }));
    expect(await kv.get("flags/a", "json")).toEqual({
      pct: 9,
      rollout: { seed: 7, percent: 5, owner: "ann" },
    });
  }));
