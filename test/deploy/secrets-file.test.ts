/** The command of docs/guides/go-to-production.md that writes the file for `--secrets-file`. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { expect, test } from "vitest";

const page = readFileSync(
  join(import.meta.dirname, "../../docs/guides/go-to-production.md"),
  "utf8",
);
const command = /^(printf .*) > \.env\.secrets$/m.exec(page)![1]!;

test.each(["ab#0123", 'a$HOME b"c\\n%s'])("The file keeps the secret %s", (secret) => {
  const file = execFileSync("sh", ["-c", command.replace("your-signing-key", () => secret)]);
  // Node reads the file by the rules of dotenv, as wrangler does.
  expect(parseEnv(String(file))).toEqual({
    KV_ROOT_TOKEN: expect.stringMatching(/^[\da-f]{64}$/),
    WEBHOOK_SECRET: secret,
  });
});
