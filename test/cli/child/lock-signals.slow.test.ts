/** The command of `quorumkv lock` and its child processes do not outlive the CLI. Linux only. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";
import { listen, serverOf } from "../serve.ts";

onRealStores();

const main = join(import.meta.dirname, "../../../src/cli/main.ts");
const patience = { timeout: 30_000 };

/** Starts a child that ignores signals, and one that has lost its parent. Prints the pids of the CLI and all three. */
const family = `
  (trap '' HUP INT QUIT TERM; exec sleep 100) & stubborn=$!
  orphan=$(sleep 100 >/dev/null & echo $!)
  read -r line
  echo "pids $PPID $$ $stubborn $orphan, read $line."`;

/** A module that kills the CLI inside the call that starts its command. */
const killAfterSpawn = `
  const { prototype } = process.getBuiltinModule("child_process").ChildProcess;
  const { spawn } = prototype;
  prototype.spawn = function (options) {
    const result = spawn.call(this, options);
    if (options.file === "sh") process.kill(process.pid, "SIGKILL");
    return result;
  };`;

function runs(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, "utf8").includes(") Z ");
  } catch {
    return false;
  }
}

/** Runs the CLI in its own process group, and waits until the shell script of its command has printed the pids. */
async function startJob(script: string, { ttl = "3s", onTerminal = false, preload = "" } = {}) {
  const cli = new CliUnderTest();
  const env = {
    ...process.env,
    QUORUMKV_URL: `http://127.0.0.1:${await listen(serverOf(cli))}`,
    QUORUMKV_NAMESPACE: cli.store.namespace,
    SHELL: "/bin/sh",
    NODE: process.execPath,
    MAIN: main,
    SCRIPT: script,
    PRELOAD: `data:text/javascript,${encodeURIComponent(preload)}`,
  };
  const lock = `"$NODE" --import "$PRELOAD" "$MAIN" lock job --ttl ${ttl} -- sh -c "$SCRIPT"`;
  // The shell keeps the terminal open, whose end would send SIGHUP to all processes. It is also a bystander.
  const session = `trap : INT; ${lock}; echo "exit code $?."; read -r line; echo "still here."`;
  const job = onTerminal
    ? spawn("script", ["-qec", session, "/dev/null"], { env })
    : spawn("sh", ["-c", `ulimit -c 0; exec ${lock}`], { env, detached: true });
  let output = "";
  for (const stream of [job.stdout, job.stderr])
    stream.on("data", (text: Buffer) => (output += text.toString()));
  const exited = once(job, "exit");
  const printed = (text: string) => expect.poll(() => output, patience).toContain(text);
  job.stdin.write("input\n");
  await printed("read input.");
  const [parent = 0, ...pids] = /pids ([\d ]+)/.exec(output)![1]!.split(" ").map(Number);
  const running = () => pids.filter(runs);
  onTestFinished(() => {
    for (const pid of [parent, ...pids].filter(runs)) process.kill(pid, "SIGKILL");
    job.kill("SIGKILL");
  });
  return { cli, job, parent, pids, running, exited, printed };
}

describe.runIf(process.platform === "linux")("without a terminal", () => {
  test.each([
    ["SIGKILL", "process", 1],
    ["SIGKILL", "process group", -1],
    ["SIGUSR2", "process group", -1],
  ] as const)("%s to the %s of the CLI ends all processes", async (signal, _, sign) => {
    const { parent, running } = await startJob(`${family}; wait`, { ttl: "10s" });
    expect(running()).toHaveLength(3);
    process.kill(sign * parent, signal);
    await expect.poll(running, patience).toEqual([]);
  });

  test("the command ends even if the CLI is killed before it knows the pid", async () => {
    const script = `trap '' TERM; echo "pids $$ $$, read input."; exec sleep 100`;
    const { running, exited } = await startJob(script, { preload: killAfterSpawn });
    expect(await exited).toEqual([null, "SIGKILL"]);
    await expect.poll(running, patience).toEqual([]);
  });

  test("after SIGQUIT, the CLI ends all processes and releases the lock", async () => {
    const { cli, parent, running, exited } = await startJob(`ulimit -c 0; ${family}; wait`);
    process.kill(-parent, "SIGQUIT");
    expect(await exited).toEqual([131, null]);
    await expect.poll(running, patience).toEqual([]);
    expect((await cli.run(["get", "job"])).code).toBe(3);
  });

  test("a suspended CLI does not leave its command running", async () => {
    const { parent, running, exited, printed } = await startJob(`${family}; wait`);
    process.kill(parent, "SIGSTOP");
    await expect.poll(running, patience).toEqual([]);
    process.kill(parent, "SIGCONT");
    expect(await exited).toEqual([4, null]);
    await printed("quorumkv: the command was ended");
  });

  test("a command that exits by itself can leave processes in the background", async () => {
    const { running, pids, exited } = await startJob(`${family}; sleep 2; exit 7`);
    expect(await exited).toEqual([7, null]);
    expect(running()).toEqual(pids.slice(1));
  });
});

describe.runIf(process.platform === "linux" && existsSync("/usr/bin/script"))(
  "on a terminal",
  () => {
    test.each([
      ["SIGKILL", 137],
      ["SIGTERM", 143],
      ["Ctrl-C", 130],
    ] as const)("%s ends all processes of the command, and no others", async (signal, code) => {
      const { job, parent, running, printed } = await startJob(`${family}; wait`, {
        onTerminal: true,
      });
      expect(running()).toHaveLength(3);
      if (signal === "Ctrl-C") job.stdin.write("\x03");
      else process.kill(parent, signal);
      await printed(`exit code ${code}.`);
      await expect.poll(running, patience).toEqual([]);
      job.stdin.write("\n");
      await printed("still here.");
    });
  },
);
