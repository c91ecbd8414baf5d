import { CommanderError } from "commander";
import { usageError } from "../failure.ts";

/** Commands of wrangler, and their equivalents. */
const equivalents: readonly (readonly [typed: RegExp, advice: string])[] = [
  [/^(?:kv[ :])?namespaces?\b/, "use `quorumkv ns list`, `ns create NAME` or `ns delete NAME`"],
  [/^(?:kv[ :])?bulk\b/, "use `quorumkv import FILE`, `export` or `del KEY...`"],
  [/^(?:kv|keys?)\b/, "use `quorumkv put KEY VALUE`, `get KEY`, `del KEY` or `ls`"],
  [/^tail\b/, "`quorumkv watch` prints changes of keys, and `wrangler tail` the Worker's log"],
  [
    /^(?:whoami|login)\b/,
    "the CLI uses QUORUMKV_URL and QUORUMKV_TOKEN; `quorumkv ns list` shows the namespaces that the token may see",
  ],
];

/** Names the right command in the error for a command of wrangler. Returns other errors unchanged. */
export function explainForeignCommand(error: unknown, words: readonly string[]): unknown {
  if (!(error instanceof CommanderError && error.code === "commander.unknownCommand")) return error;
  const [, advice] = equivalents.find(([typed]) => typed.test(words.join(" "))) ?? [];
  return advice === undefined ? error : usageError(`unknown command '${words[0]}': ${advice}`);
}
