import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";

/**
 * The secrets of a Worker: their names, `no_worker` if it does not exist, or the output of wrangler if
 * it could not list them.
 */
export type SecretList =
  | { readonly type: "secrets"; readonly names: readonly string[] }
  | { readonly type: "no_worker" }
  | { readonly type: "failed"; readonly output: string };

interface Exit {
  readonly code: number;
  /** Empty unless captured. */
  readonly stdout: string;
  readonly stderr: string;
}

/** A signal to the process group can end wrangler this long before this process handles it, in ms. */
const signalDelayMs = 250;

/** Runs wrangler, one command at a time. */
export class Wrangler {
  readonly #command: readonly string[];
  #child: ChildProcess | null = null;
  /** True if the present command got a signal. Wrangler exits with 0 then. */
  #isInterrupted = false;

  /** @param command the program and its first arguments. */
  constructor(command: readonly string[]) {
    this.#command = command;
  }

  /** Ends the present command, which then fails. */
  interrupt(signal: NodeJS.Signals): void {
    this.#isInterrupted = true;
    this.#child?.kill(signal);
  }

  /** @param target options that select the account and the Worker. */
  async listSecrets(target: readonly string[]): Promise<SecretList> {
    const args = ["secret", "list", "--format", "json", ...target];
    const { code, stdout, stderr } = await this.#run(args, "pipe", {
      // A lower level would leave out the list, and a higher one adds lines to it.
      WRANGLER_LOG: "log",
      WRANGLER_OUTPUT_FILE_PATH: undefined,
      WRANGLER_OUTPUT_FILE_DIRECTORY: undefined,
    });
    const names = code === 0 ? parseSecretNames(stdout) : null;
    if (names !== null) return { type: "secrets", names };
    // With --env, the name of the environment follows that of the Worker.
    if (/Worker "[^"]*"(?: \(env: .*\))? not found\./.test(stderr)) return { type: "no_worker" };
    return { type: "failed", output: `${stdout}${stderr}`.trim() };
  }

  /** Deploys with the secrets that the Worker has. Returns the exit code. */
  async deploy(args: readonly string[]): Promise<number> {
    const { code } = await this.#run(["deploy", ...args], "inherit");
    return code;
  }

  /**
   * Deploys with new secrets. They pass through a file that only this user can read, and that is deleted
   * afterwards.
   *
   * @returns the URLs and routes of the Worker; null if the deployment failed or was cancelled.
   */
  async deployWithSecrets(
    args: readonly string[],
    secrets: Readonly<Record<string, string>>,
  ): Promise<readonly string[] | null> {
    using folder = mkdtempDisposableSync(join(tmpdir(), "quorumkv-deploy-"));
    const secretsFile = join(folder.path, "secrets.json");
    const outputFile = join(folder.path, "output.jsonl");
    writeFileSync(secretsFile, JSON.stringify(secrets), { mode: 0o600 });
    await this.#run(["deploy", ...args, "--secrets-file", secretsFile], "inherit", {
      WRANGLER_OUTPUT_FILE_PATH: outputFile,
    });
    const targets = readTargets(outputFile);
    // The signal that has ended the deployment must not end the next command too.
    if (targets === null && !this.#isInterrupted) await sleep(signalDelayMs);
    return targets;
  }

  #run(
    args: readonly string[],
    output: "pipe" | "inherit",
    env: NodeJS.ProcessEnv = {},
  ): Promise<Exit> {
    const [program = "", ...first] = this.#command;
    const child = spawn(program, [...first, ...args], {
      stdio: ["inherit", output, output],
      // `send_metrics` in wrangler.toml does not turn off all events of `wrangler deploy`.
      env: { WRANGLER_SEND_METRICS: "false", ...process.env, ...env },
    });
    this.#child = child;
    this.#isInterrupted = false;
    let stdout = "";
    let stderr = "";
    child.stdout?.setEncoding("utf8").on("data", (text) => (stdout += text));
    child.stderr?.setEncoding("utf8").on("data", (text) => (stderr += text));
    return new Promise((resolve, reject) => {
      child.on("error", reject);
      child.on("close", (code) => {
        this.#child = null;
        resolve({ code: this.#isInterrupted ? 130 : (code ?? 1), stdout, stderr });
      });
    });
  }
}

/**
 * Finds the list among the notices that wrangler and its tools print, such as about a proxy or an update. Returns
 * null unless there is exactly one: a wrong list could get a root token replaced.
 */
function parseSecretNames(output: string): readonly string[] | null {
  const lines = stripVTControlCharacters(output)
    .split("\n")
    .map((line) => line.trim());
  const lists = lines.flatMap((first, start) => {
    if (!first.startsWith("[")) return [];
    const end = lines.findIndex((line, i) => i >= start && line.endsWith("]"));
    const list = parseJson(lines.slice(start, end + 1).join("\n"));
    return Array.isArray(list) && list.every(isSecret) ? [list] : [];
  });
  return lists.length === 1 ? lists[0]!.map(({ name }) => name) : null;
}

const isSecret = (item: unknown): item is { readonly name: string } =>
  typeof (item as { readonly name?: unknown } | null)?.name === "string";

/** Returns null for text that is not JSON. */
function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

interface DeployRecord {
  readonly type: string;
  /** Null if the user has declined to continue. */
  readonly version_id: string | null;
  readonly targets?: readonly string[];
}

/** Reads the record that wrangler writes after a complete deployment. */
function readTargets(outputFile: string): readonly string[] | null {
  let lines: readonly string[];
  try {
    lines = readFileSync(outputFile, "utf8").trim().split("\n");
  } catch {
    return null;
  }
  const records = lines.flatMap((line) => (parseJson(line) as DeployRecord | null) ?? []);
  const deployed = records.find(({ type, version_id }) => type === "deploy" && version_id !== null);
  return deployed === undefined ? null : (deployed.targets ?? []);
}
