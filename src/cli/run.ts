import { Argument, Command, type CommanderError } from "commander";
import { causeOf } from "../admin/operation.ts";
import packageJson from "../../package.json" with { type: "json" };
import { addBackupCommands } from "./commands/backup.ts";
import { addClusterCommands } from "./commands/cluster.ts";
import { addDemoCommand } from "./commands/demo.ts";
import { addDeployCommand } from "./commands/deploy.ts";
import { addDevCommand } from "./commands/dev.ts";
import { addExportCommand } from "./commands/export.ts";
import { addImportCommand } from "./commands/import.ts";
import { addInitCommand } from "./commands/init.ts";
import { addLeaseCommands } from "./commands/lease.ts";
import { addHistoryCommand } from "./commands/history.ts";
import { addListCommand } from "./commands/list.ts";
import { addLockCommand } from "./commands/lock.ts";
import { addMigrateCommand } from "./commands/migrate.ts";
import { addNamespaceCommands } from "./commands/namespaces.ts";
import { addQueueCommands } from "./commands/queue.ts";
import { addRestoreCommand } from "./commands/restore.ts";
import { addTokenCommands } from "./commands/tokens.ts";
import { addTransactionCommands } from "./commands/txn.ts";
import { addValueCommands } from "./commands/values.ts";
import { addVerifyCommand } from "./commands/verify.ts";
import { addWatchCommands } from "./commands/watch.ts";
import { completionScript, type Shell, shells } from "./arguments/completion.ts";
import { Context, type StoreOptions } from "./context.ts";
import { describeError, exitCodes } from "./failure.ts";
import { addHelpCommand } from "./arguments/help.ts";
import { formatJson, type Io } from "./io.ts";
import { refuseKeptOptions } from "./arguments/kept-options.ts";
import { blameMissingNamespace } from "./namespace/missing-namespace.ts";
import { withProxy } from "./connection/proxy.ts";
import { explainForeignCommand } from "./arguments/foreign-commands.ts";
import { trim } from "./arguments/parse.ts";
import { checkArguments, checkNamespaceOption } from "./arguments/ignored.ts";

/** The commands whose messages cannot wait for their end. */
const longRunning: ReadonlySet<string> = new Set([
  "demo",
  "deploy",
  "dev",
  "follow",
  "lock",
  "migrate",
  "verify",
  "watch",
]);

const commandGroups: Record<string, readonly ((program: Command, context: Context) => void)[]> = {
  Project: [addInitCommand, addDevCommand, addDemoCommand, addDeployCommand, addVerifyCommand],
  Key: [addValueCommands, addListCommand, addHistoryCommand, addTransactionCommands],
  Coordination: [addWatchCommands, addLockCommand, addLeaseCommands, addQueueCommands],
  Data: [
    addExportCommand,
    addImportCommand,
    addRestoreCommand,
    addBackupCommands,
    addMigrateCommand,
  ],
  Administration: [addNamespaceCommands, addTokenCommands, addClusterCommands],
  Other: [addHelpCommand],
};

/** Runs the command line, and returns its exit code. */
export async function run(args: readonly string[], io: Io): Promise<number> {
  const program = new Command("quorumkv");
  const context = new Context({ ...io, fetch: withProxy(io.fetch, io.env) }, args, () =>
    program.opts<StoreOptions>(),
  );
  let help = "";
  let options: readonly string[] = [];
  const write = (text: string): void => void (help += text);
  program
    .description("Reads and changes a quorumkv store.")
    .version(packageJson.version, "--version", "print the version")
    .helpOption("-h, --help", "print this text")
    .helpCommand("help [command...]", "explain a command")
    .option("--url <url>", "URL of the store; default: QUORUMKV_URL, or a local cluster", trim)
    .option("--token <token>", "access token; default: QUORUMKV_TOKEN", trim)
    .option("-n, --namespace <name>", "namespace; default: QUORUMKV_NAMESPACE, or default")
    .option("--json", "print results and errors as JSON")
    .configureHelp({ showGlobalOptions: true })
    // Errors are reported below.
    .configureOutput({ writeOut: write, writeErr: write, outputError: () => {} })
    .hook("preAction", (_, command) => {
      options = givenOptions(command);
      // A script parses the standard error of a failure as one JSON object, so no text may come before it.
      const isLongRunning = command.parent === program && longRunning.has(command.name());
      if (context.json && !io.stderr.isTerminal && !isLongRunning) context.holdMessages();
      refuseKeptOptions(command, context);
    })
    .exitOverride();
  for (const [group, adders] of Object.entries(commandGroups)) {
    program.commandsGroup(`${group} commands:`);
    for (const add of adders) add(program, context);
  }
  // Subcommands keep the earlier `help`, which is in no group.
  program.helpCommand("help [command...]", "explain a command");
  program
    .command("completion")
    .summary("print a script for completion in a shell")
    .description("Prints a script that completes commands and options in a shell.")
    .addArgument(new Argument("<shell>", "the shell that loads the script").choices(shells))
    .addHelpText(
      "after",
      `
Examples:
  source <(quorumkv completion bash)
  source <(quorumkv completion zsh)
  quorumkv completion fish | source
  quorumkv completion powershell | Out-String | Invoke-Expression`,
    )
    .action((shell: Shell) => io.stdout.write(completionScript(program, shell)));
  checkArguments(program);
  program.hook("preAction", (_, command) => checkNamespaceOption(command));
  try {
    await program.parseAsync(args, { from: "user" });
    await tellHeld(context);
    return context.exitCode;
  } catch (error) {
    if (help === "") return report(explainForeignCommand(error, program.args), context, options);
    await tellHeld(context);
    // Without a command, the help is an error.
    const { exitCode } = error as CommanderError;
    await (exitCode === 0 ? io.stdout : io.stderr).write(help);
    return exitCode === 0 ? 0 : exitCodes.usage;
  }
}

async function tellHeld(context: Context): Promise<void> {
  for (const message of context.takeMessages()) await context.tell(message);
}

/** The options of a command that have a value, like `--ttl`. */
const givenOptions = (command: Command): readonly string[] =>
  command.options
    .filter((option) => command.getOptionValue(option.attributeName()) !== undefined)
    .map((option) => `--${option.name()}`);

async function report(
  error: unknown,
  context: Context,
  options: readonly string[],
): Promise<number> {
  const explained = await blameMissingNamespace(context, causeOf(error));
  const { exitCode, message, problem } = describeError(explained, options);
  const { stderr } = context.io;
  const messages = context.takeMessages();
  const json = messages.length > 0 ? { ...problem, messages } : problem;
  if (context.json) await stderr.write(`${formatJson(stderr, json)}\n`);
  else await context.tell(message);
  return exitCode;
}
