/** Drives Firefox over WebDriver BiDi. Playwright needs commands that Debian's release does not have yet. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { eventually } from "../eventually.ts";
import { firefoxPath } from "./browser.ts";

export interface FirefoxTab {
  /** The folder of the saved files. */
  readonly downloads: string;
  open(url: string): Promise<unknown>;
  /** Returns the value of an expression, which must be a primitive or a promise of one. */
  evaluate(expression: string): Promise<unknown>;
}

interface Result {
  readonly contexts: readonly { readonly context: string }[];
  readonly result?: { readonly value?: unknown };
}

/** Runs Firefox with a new profile until the test has finished. */
export async function launchFirefox(isPrivate: boolean): Promise<FirefoxTab> {
  const profile = mkdtempSync(join(tmpdir(), "quorumkv-firefox-"));
  const downloads = join(profile, "downloads");
  mkdirSync(downloads);
  const preferences = Object.entries({
    "browser.privatebrowsing.autostart": isPrivate,
    "browser.download.folderList": 2,
    "browser.download.dir": downloads,
    // Keeps Firefox from contacting other hosts.
    "network.dns.disabled": true,
  }).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`);
  writeFileSync(join(profile, "user.js"), preferences.join(""));
  const args = ["--headless", "--no-remote", "--profile", profile, "--remote-debugging-port=0"];
  const env = { ...process.env, HOME: profile };
  const firefox = spawn(firefoxPath!, args, { env, stdio: ["ignore", "ignore", "pipe"] });
  const closed = once(firefox, "close");
  onTestFinished(async () => {
    firefox.kill();
    await closed;
    rmSync(profile, { recursive: true, force: true, maxRetries: 10 });
  });
  let log = "";
  firefox.stderr.on("data", (text) => (log += text));
  const address = /(ws:\/\/\S+)\n/;
  await eventually("Firefox listens", async () => address.test(log));
  const socket = new WebSocket(`${address.exec(log)![1]}/session`);
  await once(socket, "open");
  let id = 0;
  async function send(method: string, params: object): Promise<Result> {
    socket.send(JSON.stringify({ id: ++id, method, params }));
    const [{ data }] = await once(socket, "message");
    const response = JSON.parse(data);
    if (response.type !== "success") throw new Error(data);
    return response.result;
  }
  await send("session.new", { capabilities: {} });
  const { context } = (await send("browsingContext.getTree", {})).contexts[0]!;
  return {
    downloads,
    open: (url) => send("browsingContext.navigate", { context, url, wait: "complete" }),
    async evaluate(expression) {
      const options = { target: { context }, awaitPromise: true, userActivation: true };
      return (await send("script.evaluate", { expression, ...options })).result?.value;
    },
  };
}
