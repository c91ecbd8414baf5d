import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "../eventually.ts";
import { reservePort } from "../clusters/reserved-ports.ts";
import { findProgram } from "./program.ts";

const { TEST_PROMETHEUS } = process.env;

/**
 * The path of Prometheus; null if there is none. CI names it in this variable, so that no test can be left
 * out there.
 */
export const prometheusPath =
  findProgram(TEST_PROMETHEUS ?? "prometheus") ?? TEST_PROMETHEUS ?? null;

interface Series {
  readonly metric: Readonly<Record<string, string>>;
  readonly values: readonly (readonly [seconds: number, value: string])[];
}

/** A Prometheus with its data in a temporary folder. */
export class Prometheus {
  readonly #url: string;
  readonly #folder: string;
  readonly #process: ChildProcess;
  readonly #beganMs = Date.now();

  private constructor(url: string, folder: string, process: ChildProcess) {
    this.#url = url;
    this.#folder = folder;
    this.#process = process;
  }

  /**
   * @param config the configuration, as JSON or YAML.
   * @param rules the content of `rules.yml`.
   */
  static async start(config: string, rules: string): Promise<Prometheus> {
    const folder = mkdtempSync(join(tmpdir(), "quorumkv-prometheus-"));
    const file = join(folder, "prometheus.yml");
    writeFileSync(file, config);
    writeFileSync(join(folder, "rules.yml"), rules);
    const port = await reservePort();
    const address = `127.0.0.1:${port}`;
    const options = [
      `--config.file=${file}`,
      `--storage.tsdb.path=${join(folder, "data")}`,
      `--web.listen-address=${address}`,
      "--log.level=error",
    ];
    const started = spawn(prometheusPath!, options, { stdio: ["ignore", "inherit", "inherit"] });
    const prometheus = new Prometheus(`http://${address}`, folder, started);
    try {
      const isReady = async () => (await fetch(`http://${address}/-/ready`)).ok;
      await eventually("Prometheus is ready", isReady, { everyMs: 100 });
      return prometheus;
    } catch (error) {
      await prometheus.stop();
      throw error;
    }
  }

  /** The series of a query since the start. */
  async query(query: string): Promise<readonly Series[]> {
    const [start, end] = [this.#beganMs / 1000, Date.now() / 1000].map(String);
    const parameters = new URLSearchParams({ query, start: start!, end: end!, step: "0.5" });
    const response = await fetch(`${this.#url}/api/v1/query_range?${String(parameters)}`);
    const { data, error } = await response.json<{
      readonly data?: { readonly result: readonly Series[] };
      readonly error?: string;
    }>();
    if (data === undefined) throw new Error(`${query}: ${error}`);
    return data.result;
  }

  /** The names of all alerts in the rules. */
  async alertNames(): Promise<string[]> {
    const response = await fetch(`${this.#url}/api/v1/rules`);
    const { data } = await response.json<{
      readonly data: {
        readonly groups: readonly { readonly rules: readonly { name: string }[] }[];
      };
    }>();
    return data.groups.flatMap(({ rules }) => rules.map(({ name }) => name));
  }

  async stop(): Promise<void> {
    if (this.#process.exitCode === null) {
      this.#process.kill();
      await once(this.#process, "exit");
    }
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
