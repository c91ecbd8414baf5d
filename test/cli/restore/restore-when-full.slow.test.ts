/** The way out of a full namespace loses no data. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { codeOf, type Store, withStore } from "../../structures/store.ts";
import { runInWorld } from "../cli-in-world.ts";

describe("In a namespace that its history has filled,", () => {
  /** Damages the keys of the revision `good`, fills the namespace, and returns the keys after `recover`. */
  async function afterRecovery(
    recover: (store: Store, folder: string, good: number) => Promise<void>,
  ) {
    const folder = mkdtempSync(join(tmpdir(), "quorumkv-full-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const vars = {
      DEFAULT_HISTORY: "24h",
      STORAGE_BYTES: "1000000",
      LOG_BYTES: "16384",
      SLEEP_AFTER_MS: "1000",
    };
    let values = "";
    await withStore(
      async (store) => {
        const { kv, world } = store;
        await kv.delete("a");
        for (const key of ["cart/changed", "cart/deleted", "other"]) await kv.put(key, "good");
        const good: number = JSON.parse(
          (await world.succeed("enam", "GET", "/history")).text,
        ).revision;
        await world.pause(3_700_000);
        for (const key of ["cart/changed", "cart/new", "other"]) await kv.put(key, "later");
        await kv.delete("cart/deleted");
        // More values than the store deletes from its history at once.
        const put = (): Promise<string> => codeOf(kv.put("log", "x".repeat(150)));
        for (let codes: string[] = []; !codes.includes("storage_full");)
          codes = await Promise.all(Array.from({ length: 100 }, put));
        await kv.delete("log");
        await recover(store, folder, good);
        expect((await world.succeed("enam", "GET", "/history")).text).toContain('"keep":86400');
        values = (await runInWorld(world, "ls --values")).stdout;
      },
      { vars },
    );
    return values.trim().replaceAll("\t", "=").split("\n").join();
  }

  /** Runs each command of a text as a shell would in the folder. */
  async function runCommands({ world }: Store, text: string, folder: string): Promise<void> {
    for (const [, line] of text.matchAll(/^ *quorumkv (.*?)(?: &&)?$/gm)) {
      const [, command, file = ""] = /^(.*?)(?: (\S+\.ndjson))?$/.exec(line!)!;
      const args = command!.match(/"[^"]*"|\S+/g)!.map((arg) => arg.replaceAll('"', ""));
      // The simulated clock would run on while the CLI waits for a real file.
      const stdin = args[0] === "import" ? [readFileSync(join(folder, file), "utf8")] : [];
      const { code, stdout, stderr } = await runInWorld(world, file ? [...args, "-"] : args, {
        stdin,
      });
      const keepsKeys = args[0] === "import" && !args.includes("--overwrite");
      expect(code, `${line}: ${stderr}`).toBe(keepsKeys ? 4 : 0);
      if (args.at(-1) === "-o") writeFileSync(join(folder, file), stdout);
    }
  }

  test.each([
    ["", "cart/changed=good,cart/deleted=good,cart/new=later,other=good"],
    [" --prefix cart/", "cart/changed=good,cart/deleted=good,cart/new=later,other=later"],
    [" --only-missing", "cart/changed=later,cart/deleted=good,cart/new=later,other=later"],
  ])("the commands in the error of restore%s bring the keys back", async (options, expected) => {
    const values = await afterRecovery(async (store, folder, good) => {
      const { code, stderr } = await runInWorld(
        store.world,
        `restore --revision ${good} --yes${options}`,
      );
      expect([code, stderr]).toEqual([1, expect.not.stringContaining("--history TIME")]);
      await runCommands(store, stderr, folder);
      expect(readFileSync(join(folder, `shop-${good}.ndjson`), "utf8")).toMatch(
        /"other","value":"good"/,
      );
    });
    expect(values).toBe(expected);
  });

  test("those commands save the states before the restore and after its failure", async () => {
    await afterRecovery(async (store, folder, good) => {
      const { stderr } = await runInWorld(store.world, `restore --revision ${good} --yes`);
      await store.kv.delete("other");
      await runCommands(store, stderr, folder);
      const saved = readdirSync(folder).map(
        (file) =>
          /"other","value":"(\w+)"/.exec(readFileSync(join(folder, file), "utf8"))?.[1] ??
          "deleted",
      );
      expect(saved.toSorted()).toEqual(["deleted", "good", "later"]);
    });
  });

  test("the error of restore --only-missing explains the exit code of its import", async () => {
    await afterRecovery(async ({ world }, _, good) => {
      const { stderr } = await runInWorld(world, `restore --revision ${good} --yes --only-missing`);
      expect(stderr).toMatch(/keeps all existing keys.*exits with 4/);
    });
  });

  test("the commands of the runbook bring the keys back", async () => {
    const manual = readFileSync("docs/guides/troubleshooting.md", "utf8");
    const [, commands] = /### Undo a mistake in a full namespace\n[^]*?```sh\n([^]*?)```/.exec(
      manual,
    )!;
    expect(await afterRecovery((store, folder) => runCommands(store, commands!, folder))).toBe(
      "cart/changed=good,cart/deleted=good,cart/new=later,other=good",
    );
  });

  test("the command in the error of a write saves the earlier values", async () => {
    await afterRecovery(async (store, folder) => {
      const { stderr } = await runInWorld(store.world, "put a 1");
      const [, command] = /`(quorumkv export .*?)`/.exec(stderr)!;
      const filled = command!.replace("TIME", '"1h ago"').replace("FILE", "a.ndjson");
      await runCommands(store, filled, folder);
      expect(readFileSync(join(folder, "a.ndjson"), "utf8").match(/good/g)).toHaveLength(3);
    });
  });
});
