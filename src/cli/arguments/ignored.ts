/** Finds arguments that would not select what they seem to. */
import type { Command } from "commander";
import { quoteValue } from "../../protocol/json/quote.ts";
import type { Context, StoreOptions } from "../context.ts";
import { usageError } from "../failure.ts";
import { collect, parseList } from "./parse.ts";

/** The options that select data or replicas, or set a condition. A wrapper script can override the others. */
const selecting =
  /^(?:namespaces?|prefix|start|end|limit|(?:if-)?revision|at|from|to|min|max|file|lease|can|regions?|replaces|survivor|lost|confirm)$/;

/** Makes a command and its subcommands refuse a second value, for which Commander would drop the first. */
export function refuseRepeatedOptions(command: Command): void {
  for (const option of command.options) {
    const parser: unknown = option.parseArg;
    if (!selecting.test(option.name()) || parser === collect) continue;
    let first: string | undefined;
    command.on(`option:${option.name()}`, (value: string) => {
      first ??= value;
      if (value === first) return;
      const advice = parser === parseList ? ": separate the values with commas" : "";
      throw usageError(
        `${option.long} takes one value, but got ${quoteValue(first)} and ${quoteValue(value)}${advice}`,
      );
    });
  }
  for (const each of command.commands) refuseRepeatedOptions(each);
}

/** Refuses a `--namespace` that would not limit a check or a change. Only warns where it is harmless. */
export async function checkNamespaceOption(command: Command, context: Context): Promise<void> {
  const { namespace, all } = command.optsWithGlobals<StoreOptions & { readonly all?: true }>();
  if (namespace === undefined) return;
  const name = `${command.parent!.name()} ${command.name()}`.replace("quorumkv ", "");
  if (all && command.options.some(({ long }) => long === "--prefix"))
    throw usageError("--all reads all namespaces: use --prefix, not --namespace");
  if (name.startsWith("ns ") && command.args[0] === namespace) return;
  if (/^(?:ns delete|ns compact|cluster allow-region)$/.test(name))
    throw usageError(`${name} would not be limited to ${namespace}: leave out --namespace`);
  if (/^(?:ns |verify|token (?:list|revoke)|backup namespaces|cluster left-regions)/.test(name))
    await context.tell(`warning: --namespace has no effect on ${name}`);
}

/** Call it unless the prefix is known to select a key. */
export async function warnOfWildcard(context: Context, prefix: string | undefined): Promise<void> {
  if (prefix?.includes("*") !== true) return;
  await context.tell(
    `warning: the * in ${quoteValue(prefix)} is not a wildcard; --prefix selects all keys that begin with its text`,
  );
}
