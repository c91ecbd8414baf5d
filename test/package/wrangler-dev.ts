import { spawn } from "node:child_process";
import { onTestFinished } from "vitest";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import { eventually } from "../support/eventually.ts";
import { run, userEnv } from "./user-project.ts";

export interface DevServer {
  readonly url: string;
  /** Returns the command's output so far. */
  readonly log: () => string;
}

/** Runs a command that starts `wrangler dev`, and waits until the server is ready. The server ends with the test. */
export async function startWranglerDev(
  project: string,
  [program, ...args]: readonly [string, ...string[]],
  port = 0,
): Promise<DevServer> {
  const address = ["--ip", "127.0.0.1", "--port", `${port}`, "--inspector-port", "0"];
  const server = spawn(program, [...args, ...address], {
    cwd: project,
    // Without its banner, wrangler does not look for a newer version.
    env: { ...userEnv(), WRANGLER_HIDE_BANNER: "true" },
    stdio: ["ignore", "pipe", "pipe"],
    detached: true,
  });
  let log = "";
  let status = null as number | string | null;
  for (const stream of [server.stdout, server.stderr]) stream.on("data", (text) => (log += text));
  server.on("close", (code, signal) => (status = code ?? signal));
  onTestFinished(() => {
    // npm does not pass the signal on to all processes that it has started.
    if (status === null) process.kill(-server.pid!, "SIGTERM");
  });

  const ready = /Ready on (\S+:\d+)\s/;
  await eventually("wrangler dev is ready", () => status !== null || ready.test(log));
  if (status !== null) throw new Error(`wrangler dev exited with ${status}:\n${log}`);
  return { url: ready.exec(log)![1]!, log: () => log };
}

/** Runs `npm run dev` in a project of `quorumkv init`, on a port that the project's CLI knows. */
export async function runDevScript(project: string): Promise<DevServer> {
  const port = await reservePort();
  // A later change of package.json would reload the Worker, which cancels its requests and their `waitUntil`.
  await run(project, "npm", "pkg", "set", "--json", `quorumkv.port=${port}`);
  // The first write may be slow on a busy machine.
  return startWranglerDev(
    project,
    ["npm", "run", "dev", "--", "--var", "CLIENT_TIMEOUT:50s"],
    port,
  );
}
