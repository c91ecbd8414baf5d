import { spawn } from "node:child_process";
import { onTestFinished } from "vitest";
import { eventually } from "../support/eventually.ts";
import { userEnv } from "./user-project.ts";

export interface DevServer {
  readonly url: string;
  readonly port: number;
  /** Returns the command's output so far. */
  readonly log: () => string;
}

/** Runs a command that starts `wrangler dev`, and waits until the server is ready. The server ends with the test. */
export async function startWranglerDev(
  project: string,
  program: string,
  ...args: readonly string[]
): Promise<DevServer> {
  // Another process can take a port that was chosen in advance, and wrangler then exits.
  const address = ["--ip", "127.0.0.1", "--port", "0", "--inspector-port", "0"];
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

  const ready = /Ready on (\S+:(\d+))\s/;
  await eventually("wrangler dev is ready", () => status !== null || ready.test(log));
  if (status !== null) throw new Error(`wrangler dev exited with ${status}:\n${log}`);
  const [, url, port] = ready.exec(log)!;
  return { url: url!, port: Number(port), log: () => log };
}
