/** The guide's way to find a mistake must not depend on the changes that a watch can still replay. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { withStore } from "../../structures/store.ts";
import { fillWindow } from "../../world/fill-window.ts";
import { runInWorld } from "../cli-in-world.ts";

const [, section] = /### Find the revision of a mistake\n([^]*?)\n##/.exec(
  readFileSync("docs/guides/backups.md", "utf8"),
)!;
const [listKnown, restoreKnown, preview, listFound, restoreFound] = Array.from(
  section!.matchAll(/^quorumkv (.*)$/gm),
  ([, line]) => line!.replace(" -n shop", ""),
);

const otherWrite = { type: "put", key: "other", value: new Uint8Array(), contentType: null };

const followGuideAfter = (state: "a restore" | "many writes"): Promise<void> =>
  withStore(
    async ({ kv, world }) => {
      async function run(line: string, stdin: string[] = []): Promise<string> {
        const args = line.match(/"[^"]*"|\S+/g)!.map((arg) => arg.replaceAll('"', ""));
        const { code, stdout, stderr } = await runInWorld(world, args, { stdin });
        expect(code, `${line}: ${stderr}`).toBe(0);
        return stdout;
      }

      await kv.put("cart/42", "good");
      await kv.put("orders/7", "paid");
      if (state === "a restore")
        await run("import --replace --no-safety-backup -", [await run("export")]);
      // A replica drops old changes some time after they have left its window.
      else for (let i = 0; i < 2; i++) await fillWindow(world, "1", [otherWrite]);
      const replay = Array.fromAsync(kv.watch({ from: 0, signal: AbortSignal.timeout(60_000) }));
      await expect(replay).rejects.toMatchObject({ code: "compacted" });
      await world.pause(3_700_000);
      await kv.put("cart/42", "wrong");
      await run("del --prefix orders/");
      await world.pause(10_000);

      const [, revision] = /^(\d+)\tpresent\twrong$/m.exec(await run(listKnown!))!;
      await run(`${restoreKnown!.replace(/(?<=--revision )\d+/, `${Number(revision) - 1}`)} --yes`);
      expect(await kv.get("cart/42")).toBe("good");

      expect(await run(preview!)).toContain("orders/7");
      const [, time] = /\t(\S+)\tpaid$/m.exec(await run(listFound!))!;
      const before = new Date(Date.parse(time!) - 1000).toISOString();
      await run(`${restoreFound!.replace(/(?<=--at )\S+/, before)} --yes`);
      expect(await kv.get("orders/7")).toBe("paid");
    },
    {
      regions: ["enam"],
      hasLightBodies: true,
      vars: { REPLICAS: "1", DEFAULT_HISTORY: "24h", SLEEP_AFTER_MS: "1000" },
    },
  );

test("The guide finds a mistake after a restore", () => followGuideAfter("a restore"));

test("The guide finds a mistake after more than 32,768 writes", { tags: "long" }, () =>
  followGuideAfter("many writes"),
);
