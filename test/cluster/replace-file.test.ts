import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { MigrationState } from "../../src/cli/migrate/state.ts";
import { openStateFolder } from "../../src/cluster/state.ts";

async function migrate(folder: string): Promise<void> {
  const state = new MigrationState(join(folder, "state.json"), "from", "to");
  state.beginAgain(null);
  state.seen.add([[crypto.randomUUID(), null]]);
  state.noteProgress(crypto.randomUUID());
}

const runCluster = async (folder: string): Promise<void> =>
  (await openStateFolder(folder, 3, false)).release();

test.each([
  ["state.json", migrate],
  ["state.json.keys", migrate],
  ["cluster.json", runCluster],
])("A rewritten %s keeps its owner, its mode and a link to it", async (name, rewrite) => {
  using folder = fs.mkdtempDisposableSync(join(tmpdir(), "quorumkv-test-"));
  const [link, file] = [join(folder.path, name), join(folder.path, "kept")];
  await rewrite(folder.path);
  fs.renameSync(link, file);
  fs.symlinkSync("kept", link);
  if (process.getuid!() === 0) fs.chownSync(file, 4321, 4322);
  fs.chmodSync(file, 0o660);
  const { uid, gid, mode } = fs.statSync(file);
  const names = fs.readdirSync(folder.path);

  await rewrite(folder.path);
  expect(fs.readlinkSync(link)).toBe("kept");
  expect(fs.statSync(file)).toMatchObject({ uid, gid, mode });
  expect(fs.readdirSync(folder.path)).toEqual(names);
});
