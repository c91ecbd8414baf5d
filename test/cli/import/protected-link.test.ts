import files, { mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Context } from "../../../src/cli/context.ts";
import { writeOutput } from "../../../src/cli/terminal/output.ts";

// Linux refuses to follow another user's link in /tmp (fs.protected_symlinks), but lets everybody read it.
test("--output follows no link that the kernel refuses to follow", async () => {
  // `vi.mock` would miss a module that an earlier test file has loaded.
  const refusal = Object.assign(new Error("EACCES"), { code: "EACCES" });
  const stat = vi.spyOn(files, "statSync").mockThrow(refusal);
  syncBuiltinESMExports();
  onTestFinished(() => {
    stat.mockRestore();
    syncBuiltinESMExports();
  });
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-link-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  symlinkSync("target", join(folder, "link"));
  const context = { withOutput: () => context } as unknown as Context;
  await expect(writeOutput(context, join(folder, "link"), async () => {})).rejects.toThrow(
    "cannot write the file: EACCES",
  );
  expect(readdirSync(folder)).toEqual(["link"]);
});
