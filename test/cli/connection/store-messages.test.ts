/** Errors that need an outage or a rare state also name commands, not HTTP paths. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { inTermsOfCli } from "../../../src/cli/connection/store-messages.ts";

const adapt = (message: string): string =>
  inTermsOfCli(message, { namespace: "shop", options: [] });

test.each([
  [
    "first send DELETE /v1/ns/{namespace}?confirm={namespace}&revoke_tokens=false",
    "first run `quorumkv ns delete shop --no-revoke-tokens`",
  ],
  [
    "run: /v1/ns/_quorumkv/cluster shows which",
    "run: `quorumkv cluster status -n _quorumkv` shows which",
  ],
  [
    "`quorumkv ns create a` or PUT /v1/ns/a, which need the admin",
    "`quorumkv ns create a`, which needs the admin",
  ],
  ["GET /v1/ns/a/backups lists them", "`quorumkv backup list -n a` lists them"],
  ["GET the cluster to find out", "run `quorumkv cluster status -n shop` to find out"],
  [
    "send it again if it had an Idempotency-Key (in the client: idempotencyKey), with the same one; or",
    "run the command again if it had an --idempotency-key, with the same one; or",
  ],
])("%s", (message, advice) => {
  expect(adapt(message)).toBe(advice);
});

test("no advice in the source of the Worker keeps its HTTP method or path", () => {
  const source = join(import.meta.dirname, "../../../src");
  const http = /\b(?:GET|PUT|POST|DELETE) [/…t]| \/v1\/ns\//;
  const advice = ["edge/backups", "edge/cluster", "edge/namespaces", "base", "routing"]
    .flatMap((folder) =>
      readdirSync(join(source, folder), { recursive: true, encoding: "utf8" })
        .filter((name) => name.endsWith(".ts"))
        .flatMap((name) => readFileSync(join(source, folder, name), "utf8").split("\n")),
    )
    .filter((line) => !/^\s*(?:\/[/*]|\*)/.test(line) && http.test(line))
    .map((line) => line.replace(/["`],?;?$/, ""));
  expect(advice.length).toBeGreaterThan(10);
  expect(advice.map(adapt).filter((line) => http.test(line))).toEqual([]);
});
