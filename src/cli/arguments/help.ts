import type { Command } from "commander";
import type { Context } from "../context.ts";
import { withoutSecrets } from "../failure.ts";
import { isNamed } from "./names.ts";

/** Adds `help`, with any number of names. Commander lists its own `help`, but that one reads only the first name. */
export function addHelpCommand(program: Command, context: Context): void {
  program
    .command("help [names...]", { hidden: true })
    .allowUnknownOption()
    .action(async (names: readonly string[]) => {
      let command = program;
      for (const name of names.filter((each) => !each.startsWith("-"))) {
        if (command.commands.length === 0) break;
        const found = command.commands.find((each) => isNamed(each, name));
        if (found === undefined) {
          await context.tell(withoutSecrets(`unknown command '${name}'`));
          return command.help({ error: command === program });
        }
        command = found;
      }
      command.help();
    });
}
