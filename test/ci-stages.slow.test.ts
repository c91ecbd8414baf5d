/** .ci/stages.sh: a failure that it loses would let CI pass. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { describe, expect, test } from "vitest";
import { inRoot } from "./support/imports.ts";

/** Runs two commands side by side, each followed by a further stage. Resolves when no process is left. */
async function run(first: string, second: string): Promise<{ code: number; output: string }> {
  const script = `
    set -euo pipefail
    source .ci/stages.sh
    # Each process inherits this descriptor, so the output ends only with the last one.
    exec 3>&1
    export SCRATCH=$scratch SCRIPT=$$
    first() { export JOB=$BASHPID; stage One sh -c '${first}'; stage "After one" true; }
    second() { stage Two at_idle_priority sh -c '${second}'; stage "After two" true; }
    side_by_side first second
    finish`;
  const child = spawn("bash", ["-c", script], { cwd: inRoot("."), stdio: ["ignore", "pipe", 2] });
  const [output, [code]] = await Promise.all([text(child.stdout!), once(child, "exit")]);
  return { code, output };
}

const hang = "sleep 400 & touch $SCRATCH/hangs; wait";
const untilHanging = "until [ -e $SCRATCH/hangs ]; do sleep 0.05; done";
const untilPassed = (stage: string): string =>
  `until grep -qs "After ${stage}" $SCRATCH/stage-times; do sleep 0.05; done; sleep 0.3`;
const fail = "echo the failure; exit 3";

describe.skipIf(process.platform === "win32")("Stages that run side by side", () => {
  test.each([
    ["first", "echo 1", `${untilPassed("one")}; echo 2`],
    ["second", `${untilPassed("two")}; echo 1`, "echo 2"],
  ])("print both outputs and all times if the %s job ends earlier", async (_, first, second) => {
    const { code, output } = await run(first, second);
    expect(output).toMatch(
      /^1$[^]*^2$[^]*Times of the stages.*\n(?: +\d+ s .*\n){5}\nAll stages passed/m,
    );
    expect(code).toBe(0);
  });

  test.each([
    ["the first job fails", fail, untilPassed("one"), ["One"]],
    ["the second job fails", untilPassed("two"), fail, ["Two"]],
    ["both jobs fail", fail, `${untilPassed("one")}; ${fail}`, ["One", "Two"]],
  ])("continue, and end the log with all failures, if %s", async (_, first, second, failed) => {
    const { code, output } = await run(first, second);
    expect(output).toMatch(/^the failure$/m);
    expect(output).toMatch(/=== After one[^]*=== After two/);
    expect(output.split("=== Failures")[1]!.match(/^\w+/gm)).toEqual(failed);
    expect(code).toBe(1);
  });

  test("print the time of each stage, and the total time", () => {
    const script = `source .ci/stages.sh; SECONDS=0; stage "npm test" eval SECONDS=1000; SECONDS=11500; finish`;
    const output = execFileSync("bash", ["-c", script], { cwd: inRoot("."), encoding: "utf8" });
    expect(output).toMatch(/ 10\d\d s {2}npm test\n115\d\d s {2}in total\n/);
  });

  test("fail if a job is killed", async () => {
    const { code, output } = await run("kill $JOB", "true");
    expect(output).toMatch(/=== Failures\nfirst ended before its last stage\n$/);
    expect(code).toBe(1);
  });

  test("stop when the script is terminated", async () => {
    const { code } = await run(`${untilHanging}; kill $SCRIPT; sleep 400`, hang);
    expect(code).not.toBe(0);
  });
});
