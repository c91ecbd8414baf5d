/**
 * Stands in for the process of wrangler: `node mock-wrangler.ts FILE COMMAND…`. FILE describes the account,
 * and gets the last deployment. Output and exit codes are those of wrangler 4.173.
 */
import { appendFileSync, readFileSync, statSync, writeFileSync } from "node:fs";

export interface MockAccount {
  /** The names that `wrangler secret list` prints, or the message with which it fails. */
  readonly secrets: readonly string[] | string;
  /** The names in the environment that CLOUDFLARE_ENV selects. */
  readonly secretsByEnv?: Readonly<Record<string, readonly string[]>>;
  /** The result of `wrangler deploy`; by default it succeeds. */
  readonly deploy?: "hangs" | "is declined" | "fails";
  /** Lines that wrangler or its tools print before and after the list of secrets. */
  readonly notices?: readonly [before: string, after: string];
  readonly targets?: readonly string[];
  readonly deployment?: MockDeployment;
}

export interface MockDeployment {
  readonly args: readonly string[];
  readonly sendsMetrics: boolean;
  /** The file with new secrets; undefined without `--secrets-file`. */
  readonly mode?: number;
  readonly secrets?: Readonly<Record<string, string>>;
}

const [file = "", ...args] = process.argv.slice(2);
const account = JSON.parse(readFileSync(file, "utf8")) as MockAccount;

if (args[0] === "secret") listSecrets();
else deploy();

function listSecrets(): void {
  const secrets = account.secretsByEnv?.[process.env["CLOUDFLARE_ENV"] ?? ""] ?? account.secrets;
  if (typeof secrets === "string") {
    const mark = "\x1b[31m✘ \x1b[41;31m[\x1b[41;97mERROR\x1b[41;31m]\x1b[0m";
    process.stderr.write(`${mark} \x1b[1m${secrets}\x1b[0m\n\n`);
    process.exit(1);
  }
  const list = secrets.map((name) => ({ name, type: "secret_text" }));
  const [before, after] = account.notices ?? ["", ""];
  process.stdout.write(`${before}${JSON.stringify(list, null, "  ")}\n${after}`);
}

function deploy(): void {
  const sendsMetrics = process.env["WRANGLER_SEND_METRICS"] !== "false";
  const deployment: MockDeployment = { args, sendsMetrics, ...readSecretsFile() };
  writeFileSync(file, JSON.stringify({ ...account, deployment }));
  if (account.deploy === "fails") process.exit(1);
  if (account.deploy === "hangs") {
    // The script that starts wrangler exits with 0 when a signal has ended wrangler itself.
    process.on("SIGINT", () => process.exit(0));
    setInterval(() => {}, 1000);
    return;
  }
  const records = [
    { type: "wrangler-session", version: 1, command_line_args: args },
    account.deploy === "is declined"
      ? { type: "deploy", version: 1, version_id: null }
      : { type: "deploy", version: 1, version_id: "01234567-89ab", targets: account.targets },
  ];
  const lines = records.map((record) => `${JSON.stringify(record)}\n`);
  const outputFile = process.env["WRANGLER_OUTPUT_FILE_PATH"];
  if (outputFile !== undefined)
    appendFileSync(outputFile, lines.join("") + (account.notices?.[1] ?? ""));
}

function readSecretsFile(): Pick<MockDeployment, "mode" | "secrets"> {
  const option = args.indexOf("--secrets-file");
  if (option === -1) return {};
  const path = args[option + 1]!;
  return { mode: statSync(path).mode & 0o777, secrets: JSON.parse(readFileSync(path, "utf8")) };
}
