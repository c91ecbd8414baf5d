import { CliUnderTest, type Completed, type Surroundings } from "../cli-under-test.ts";

/** A namespace with history, and the means to change it while a restore runs. */
export class RestoreUnderTest extends CliUnderTest {
  readonly namespace = this.store.namespace;

  static async open(history = "1h"): Promise<RestoreUnderTest> {
    const cli = new RestoreUnderTest();
    await cli.send("PUT", `/history?keep=${history}`);
    return cli;
  }

  /** Sends a request that must succeed. */
  async send(method: string, path: string, body?: string): Promise<Response> {
    const url = `http://store.test/v1/ns/${this.namespace}${path}`;
    const response = await this.fetch(url, body === undefined ? { method } : { method, body });
    if (!response.ok) throw new Error(await response.text());
    return response;
  }

  async putAll(values: Readonly<Record<string, string>>): Promise<void> {
    const puts = Object.entries(values).map(([key, value]) => ({ op: "put", key, value }));
    while (puts.length > 0) {
      await this.send("POST", "/txn", JSON.stringify({ then: puts.splice(0, 128) }));
    }
  }

  async revision(): Promise<string> {
    const response = await this.send("GET", "/history");
    return String((await response.json<{ revision: number }>()).revision);
  }

  async values(): Promise<Record<string, string>> {
    const lines = (await this.output(["ls", "--values"])).split("\n").filter(Boolean);
    return Object.fromEntries(lines.map((line) => line.split("\t") as [string, string]));
  }

  /** All keys with all that a restore brings back, as text in which numbers have each digit. */
  async contents(): Promise<string> {
    const lines = await this.output(["ls", "--values", "--json"]);
    return lines.replaceAll(/"(?:revision|create_revision|version)":\d+,/g, "");
  }

  restore(
    revision: string,
    args: readonly string[] = [],
    surroundings?: Surroundings,
  ): Promise<Completed> {
    return this.run(["restore", "--revision", revision, "--yes", ...args], surroundings);
  }

  /** Calls `act` before the nth write of a command. A response that it returns replaces the write. */
  beforeWrite(nth: number, act: (send: () => Promise<Response>) => Promise<unknown>): Surroundings {
    let count = 0;
    return {
      fetch: async (url, init) => {
        const isWrite = url.endsWith("/txn") || init?.method === "PUT";
        const send = () => this.fetch(url, init);
        const replaced = isWrite && ++count === nth ? await act(send) : undefined;
        return replaced instanceof Response ? replaced : send();
      },
    };
  }
}

/** The arguments of the command that a message names after a phrase. They must have no quotes. */
export const commandAfter = (phrase: string, { stderr }: Completed): string[] =>
  new RegExp(`${phrase}, run: quorumkv (.*)`).exec(stderr)![1]!.split(" ");

export const numbered = (count: number, value: string): Record<string, string> =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`k${1e4 + i}`, value]));
