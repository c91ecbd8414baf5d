import type { Command } from "commander";
import { describeKeptOptions } from "../../deploy/npm-options.ts";
import type { Context } from "../context.ts";
import { usageError, withoutSecrets } from "../failure.ts";

/** The environment variables of options, through which a script can pass on what npm has kept. */
const variables = { url: "QUORUMKV_URL", namespace: "QUORUMKV_NAMESPACE" } as const;

/**
 * Stops a command that would change data, or use another store, because npm has kept an option, as in `npm run kv
 * import a.json --dry-run`. Other options are not checked: npm or the script may have one of the same name.
 */
export function refuseKeptOptions(command: Command, { args, io: { env } }: Context): void {
  const names = Object.entries(variables).flatMap(([name, variable]) =>
    env[variable] === env[`npm_config_${name}`] ? [] : [name],
  );
  const hasDryRun = command.options.some(({ long }) => long === "--dry-run");
  const mistake = describeKeptOptions(hasDryRun ? [...names, "dry-run"] : names, args, env);
  if (mistake !== null) throw usageError(withoutSecrets(mistake));
}
