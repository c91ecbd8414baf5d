// @module-tag long
import { rmSync } from "node:fs";
import { expect, test } from "vitest";
import { createProject, root, run } from "./user-project.ts";

test("the package can be installed from git", async () => {
  // npm 12 refuses git without this option, and npm 11 ignores it.
  const project = await createProject("--allow-git=all", `git+file://${root}`);
  const program = `
    import { QuorumKV } from "quorumkv";
    import { startCluster } from "quorumkv/testing";
    const { message } = await startCluster().catch((error) => error);
    console.log(typeof QuorumKV, message);`;
  const args = ["--input-type=module", "--eval", program];
  expect(await run(project, process.execPath, ...args)).toBe(
    "function a local cluster needs the package miniflare: npm install --save-dev miniflare\n",
  );
  rmSync(project, { recursive: true });
});
