/** The check of browsers in a local cluster, on the headers that clients send. */
import { beforeEach, describe, expect, test, vi } from "vitest";
import { refuseBrowser } from "../../../src/cluster/worker/browser-hosts.ts";
import { problemIn } from "../../edge/edge-under-test.ts";

const firefox = "Mozilla/5.0 (X11; Linux x86_64; rv:149.0) Gecko/20100101 Firefox/149.0";
/** The headers that every browser sends over http. */
const chosenByBrowser = { "Accept-Language": "*", "Accept-Encoding": "gzip, deflate" };

const browsers: Readonly<Record<string, Record<string, string>>> = {
  "an https page": { "Sec-Fetch-Site": "same-origin" },
  "a user who opens a page": { "Sec-Fetch-Site": "none", Accept: "text/html,*/*" },
  "a write": { Origin: "http://evil.example:8787" },
  "a GET of an http page": { "User-Agent": firefox },
  "a GET with another User-Agent": { ...chosenByBrowser, "User-Agent": "curl/8.0" },
  "a GET without one": { ...chosenByBrowser, "User-Agent": "", "Accept-Language": "" },
  "a GET of a range": { ...chosenByBrowser, "Accept-Encoding": "gzip, deflate, identity" },
  "a GET of a sound": { ...chosenByBrowser, "Accept-Encoding": "identity" },
};

const others: Readonly<Record<string, Record<string, string>>> = {
  curl: { "User-Agent": "curl/8.0", Accept: "*/*" },
  "Node.js 24": { ...chosenByBrowser, "User-Agent": "node", "Sec-Fetch-Mode": "cors" },
  Deno: { "User-Agent": "Deno/2.9", "Accept-Language": "*", "Accept-Encoding": "gzip,br" },
  Python: { "User-Agent": "python-requests/2.32", "Accept-Encoding": "gzip, deflate" },
  "an Android app": {
    "User-Agent": "okhttp/5",
    "Accept-Language": "de",
    "Accept-Encoding": "gzip",
  },
  "an iOS app": {
    "User-Agent": "Shop/1 CFNetwork/3826 Darwin/24",
    "Accept-Language": "de",
    "Accept-Encoding": "gzip, deflate, br",
  },
  PowerShell: { "User-Agent": "Mozilla/5.0 (Windows NT 10.0; en-US) PowerShell/7.5.0" },
};

const ask = (host: string, headers: Record<string, string>, allowed = ""): Response | null =>
  refuseBrowser(new Request(`http://${host}/v1/ns/a/keys/b`, { headers }), allowed);

const warn = vi.spyOn(console, "warn");
beforeEach(() => warn.mockReset().mockReturnValue());

describe("under another name", () => {
  test.each(Object.entries(browsers))("%s is refused", (_, headers) => {
    expect(ask("evil.example:8787", headers)?.status).toBe(403);
  });

  test.each(Object.entries(others))("%s is served", (_, headers) => {
    expect(ask("evil.example:8787", headers)).toBeNull();
  });
});

const browser = { "User-Agent": firefox };

test.each([
  "localhost",
  "LocalHost.:8787",
  "kv.localhost:1",
  "a.b.LOCALHOST.",
  "127.0.0.1:8787",
  "127.0.0.1.",
  "127.255.3.4",
  "[::1]:8787",
  "[0:0::1]",
])("browsers may use %s", (host) => {
  expect(ask(host, browser)).toBeNull();
});

test.each([
  "localhost.evil.example",
  "notlocalhost",
  "localhost..",
  "127.0.0.1.evil.example",
  "128.0.0.1",
  "10.0.2.2:8787",
  "[::2]",
  "[::ffff:10.0.0.1]",
])("browsers may not use %s", (host) => {
  expect(ask(host, browser)?.status).toBe(403);
});

test("browsers may use the allowed names, in any spelling", () => {
  const allowed = "KV.Example.,käse.example,10.0.0.1,[FD00::1]";
  for (const host of ["kv.example:80", "KV.EXAMPLE.:81", "käse.example", "10.0.0.1", "[fd00::1]"]) {
    expect(ask(host, browser, allowed), host).toBeNull();
  }
  for (const host of ["a.kv.example", "example", "10.0.0.2"]) {
    expect(ask(host, browser, allowed), host).not.toBeNull();
  }
});

test("the error names the host and the option, also as a page and in the log", async () => {
  const problem = await problemIn(ask("Evil.example:8787", browser)!);
  expect(problem).toMatchObject({ code: "origin_not_allowed", outcome: "not_applied" });
  expect(problem.detail).toContain("--allow-host evil.example");
  const page = ask("evil.example:8787", { ...browser, Accept: "text/html,*/*" })!;
  expect(page.headers.get("Content-Type")).toMatch(/^text\/plain/);
  expect(await page.text()).toBe(`${problem.detail}\n`);
  expect(warn.mock.calls).toEqual([[problem.detail]]);
});

test("the error contains no command with characters that a shell interprets", async () => {
  const { detail } = await problemIn(ask("$(reboot).example", browser)!);
  expect(detail).not.toContain("--allow-host");
});
