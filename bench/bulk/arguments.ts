import { parseArgs } from "node:util";

const usage = `Usage: npm run bench -- bulk [waits] [cpu] [options]

Without names, runs both parts.

  waits       simulates how long a million keys take from 100 ms away, and writes the table of performance.md
  cpu         compares the CPU time on local workerd with a plain Durable Object, and with etcd if it is on the PATH; needs Linux

  --keys N    the number of keys, with a quarter as many records (default: 10000 for waits, 40000 for cpu);
              with this option, the manual is not changed
  --rounds N  the rounds of cpu, each with new processes (default: 1)`;

const allParts: readonly string[] = ["waits", "cpu"];

interface Arguments {
  readonly parts: readonly string[];
  /** Null for the default of each part. */
  readonly keys: number | null;
  readonly rounds: number;
}

/** Exits after `--help` or a wrong argument. */
export function readArguments(): Arguments {
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: {
        keys: { type: "string" },
        rounds: { type: "string", default: "1" },
        help: { type: "boolean" },
      },
    });
    if (values.help) {
      console.log(usage);
      process.exit(0);
    }
    const unknown = positionals.find((name) => !allParts.includes(name));
    if (unknown !== undefined) throw new Error(`There is no part "${unknown}".`);
    return {
      parts: positionals.length === 0 ? allParts : positionals,
      keys: values.keys === undefined ? null : toCount("--keys", values.keys),
      rounds: toCount("--rounds", values.rounds),
    };
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${usage}`);
    return process.exit(2);
  }
}

function toCount(option: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`${option} must be a positive integer.`);
  return Number(text);
}
