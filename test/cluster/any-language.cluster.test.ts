/** Runs the code of the guide for other languages on a local cluster with access control, lost responses and killed leaders. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { authorize } from "../../src/cluster/vars.ts";
import { Problem } from "../../src/base/problem.ts";
import { createNamespaces, retryingFetch } from "../support/clients/retrying-fetch.ts";
import { eventually, maxWaitMs } from "../support/eventually.ts";
import { read } from "../support/imports.ts";

const page = read("docs/guides/use-from-any-language.md");
const blocksIn = (language: string): string[] =>
  Array.from(page.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, "gms")), ([, c]) => c!);
const [createToken, putAndGet, incrementWithRetries] = blocksIn("sh");

const rootToken = "root-token-".padEnd(40, "x");
let cluster: Cluster;
let token = "";

beforeAll(async () => {
  cluster = await startCluster({ vars: { KV_ROOT_TOKEN: rootToken } });
  await createNamespaces(cluster.url, ["shop"], rootToken);
  const script = createToken!.replace("http://127.0.0.1:8787", cluster.url);
  token = await eventually("the guide's command has created a token", async () => {
    return (await run("sh", ["-c", `${script}printf %s "$QUORUMKV_TOKEN"`], cluster.url)) || null;
  });
});

afterAll(() => cluster.stop());

async function run(program: string, args: string[], url: string, signal?: AbortSignal) {
  const env = {
    ...process.env,
    no_proxy: "127.0.0.1",
    QUORUMKV_URL: url,
    QUORUMKV_TOKEN: token,
    ROOT_TOKEN: rootToken,
  };
  const options = { env, signal, timeout: 2 * maxWaitMs };
  const { stdout } = await promisify(execFile)(program, args, options).catch((error: unknown) => {
    // The message of the error would repeat the whole program.
    throw new Error(`${program} has failed: ${(error as { stderr: string }).stderr}`);
  });
  return stdout;
}

/** Runs the guide's Python and then `code`, with shorter pauses. */
function python(url: string, code: string, signal?: AbortSignal): Promise<string> {
  const program = `__name__ = "guide"
${blocksIn("python").join("\n")}
from concurrent.futures import ThreadPoolExecutor
real_sleep, real_send = time.sleep, send
time.sleep = lambda seconds: real_sleep(seconds / 20)
logging.disable()
put = lambda key, value: {"op": "put", "key": key, "value": str(value)}
def error_of(function, *args):
    try: function(*args)
    except (StoreError, TimeoutError, ValueError) as error: return type(error).__name__
def report(*values): print(json.dumps(values))
${code}`;
  return run("python3", ["-I", "-c", program], url, signal);
}

/** Returns the arguments of `report`. */
const reportOf = async (url: string, code: string) =>
  JSON.parse(await python(url, code)) as unknown[];

/** Starts a program that runs until the returned function kills it, or the test ends. */
function startPython(url: string, code: string): () => void {
  const stop = new AbortController();
  const ended = python(url, code, stop.signal).catch((error: unknown) => {
    if (!stop.signal.aborted) throw error;
  });
  onTestFinished(async () => {
    stop.abort();
    await ended;
  });
  return () => stop.abort();
}

const asRoot = (method: string, path: string, body?: string): Promise<Response> =>
  retryingFetch(`${cluster.url}/v1/ns/shop${path}`, {
    method,
    headers: authorize(rootToken),
    ...(body !== undefined && { body }),
  });

const valueOf = async (key: string): Promise<string> =>
  (await asRoot("GET", `/keys/${key}`)).text();

/** Ways to lose the response to a request that the store has executed. */
const losses: ((response: ServerResponse, status: number, type: string) => unknown)[] = [
  (response) => response.destroy(),
  (response, status, type) =>
    response
      .writeHead(status, { "Content-Type": type, "Content-Length": 99, Connection: "close" })
      .end("{"),
  (response) => response.writeHead(502, { "Content-Type": "text/html" }).end("<html>"),
  (response) =>
    response
      .writeHead(500, { "Content-Type": "application/problem+json" })
      .end(JSON.stringify(new Problem("outcome_unknown", "").describe("/"))),
];

/**
 * Starts a proxy that loses the first response and every third after it, and returns its URL.
 *
 * @param killAt the number of the request after whose execution the leader is killed, until the test ends.
 */
async function lossyProxy(killAt = Infinity): Promise<string> {
  let count = 0;
  let killing: Promise<string> | null = null;
  const forward = async (request: IncomingMessage, response: ServerResponse): Promise<unknown> => {
    const n = count++;
    const body = await text(request);
    const answer = await fetch(cluster.url + request.url!, {
      method: request.method!,
      headers: request.headers as Record<string, string>,
      ...(body !== "" && { body }),
    });
    const content = await answer.text();
    if (n >= killAt && killing === null && server.listening) await (killing = killLeader());
    const type = answer.headers.get("Content-Type") ?? "text/plain";
    if (n % 3 === 0) return losses[(n / 3) % losses.length]!(response, answer.status, type);
    return response.writeHead(answer.status, { "Content-Type": type }).end(content);
  };
  const server = createServer((request, response) => {
    forward(request, response).catch(() => response.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(async () => {
    server.close();
    server.closeAllConnections();
    if (killing !== null) await cluster.restart(await killing);
    expect(killing !== null, "the leader was killed").toBe(killAt !== Infinity);
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function killLeader(): Promise<string> {
  const leader = await eventually("a leader", async () => (await cluster.status("shop")).leader);
  await cluster.kill(leader);
  return leader;
}

test("curl writes and reads with the token as its password", async () => {
  await expect.poll(() => run("sh", ["-c", putAndGet!], cluster.url)).toMatch(/hello$/);
});

test("urllib sends the password with the guide's setting, and fails without it", async () => {
  await asRoot("PUT", "/keys/app/basic", "hello");
  expect(page).toContain("`HTTPPasswordMgrWithPriorAuth`, and pass `is_authenticated=True`");
  const script = (isAuthenticated: string) => `import os, urllib.request as r
url = os.environ["QUORUMKV_URL"] + "/v1/ns/shop/keys/app/basic"
passwords = r.HTTPPasswordMgrWithPriorAuth()
passwords.add_password(None, url, "app", os.environ["QUORUMKV_TOKEN"], is_authenticated=${isAuthenticated})
print(r.build_opener(r.HTTPBasicAuthHandler(passwords)).open(url).read().decode())`;
  await expect
    .poll(() => run("python3", ["-I", "-c", script("True")], cluster.url))
    .toBe("hello\n");
  await expect(run("python3", ["-I", "-c", script("False")], cluster.url)).rejects.toThrow(
    "ValueError",
  );
});

test("curl increments once, although its response is lost", async () => {
  await run("sh", ["-c", incrementWithRetries!], await lossyProxy());
  expect(await valueOf("app/visits")).toBe("1");
});

test("Counters and balances are exact, and a transfer that is called twice pays once", async () => {
  const code = `
transact(put("app/accounts/ann", 100))
def pay(n):
    transact({"op": "increment", "key": "app/payments"})
    transfer(n % 8, "ann", "bob", n % 8 + 1)
with ThreadPoolExecutor(3) as pool: list(pool.map(pay, range(16)))
report(error_of(transfer, "large", "ann", "bob", 65), error_of(transfer, "negative", "ann", "bob", -1))`;
  expect(await reportOf(await lossyProxy(15), code)).toEqual(["StoreError", "ValueError"]);
  const keys = ["app/payments", "app/accounts/ann", "app/accounts/bob"];
  expect(await Promise.all(keys.map(valueOf))).toEqual(["16", "64", "36"]);
});

test("A cron job skips its run while the lock is held, and gets the lock after its release", async () => {
  const code = `
def job():
    with Lock("app/cron", "second", ttl=600): pass
with Lock("app/cron", "first", ttl=600):
    refusals = []
    def send(request, timeout):
        assert not refusals, "lock_held was retried"
        response = real_send(request, timeout)
        if b'"lock_held"' in response[2]: refusals.append(response)
        return response
    skipped = error_of(job)
    send = real_send
report(skipped, error_of(job))`;
  expect(await reportOf(await lossyProxy(), code)).toEqual(["LockHeld", null]);
});

test("The store accepts the writes of holders only in the order of their fencing tokens", async () => {
  // Each holder loses its lock, and writes again after the next holder has written.
  const code = `
accepted, late, former = [], [], None
def write(lock):
    lock.transact({"op": "increment", "key": "app/fenced"})
    accepted.append(lock.token)
for n in range(4):
    lock = Lock("app/fence", n, ttl=600).__enter__()
    write(lock)
    if former:
        former.sent_at -= 201
        late += [error_of(write, former), error_of(former.keep)]
        former.__exit__()
    write(lock)
    call("DELETE", "/locks/app%2Ffence", {"token": lock.token})  # an operator breaks the lock
    former = lock
report(accepted, late)`;
  const [accepted, late] = (await reportOf(await lossyProxy(9), code)) as [number[], unknown[]];
  expect(accepted).toEqual(accepted.toSorted((a, b) => a - b));
  expect(new Set(accepted).size).toBe(4);
  expect(late).toEqual(Array.from({ length: 6 }, () => "ConditionFailed"));
  expect(await valueOf("app/fenced")).toBe("8");
});

test("A holder counts the TTL from its request, and stops in time without responses", async () => {
  // Python's clock moves only here. The first two successful responses arrive after 250 s.
  const code = `
clock, sent = 0, []
time.monotonic = lambda: clock
def wait(seconds):
    global clock
    clock += seconds
def send(request, timeout):
    response = real_send(request, timeout)
    if response[0] == 200:
        sent.append([request.method, clock])
        if len(sent) <= 2: wait(250)
    return response
lock = Lock("app/timed", "holder", ttl=600).__enter__()
time.sleep, attempts = wait, []
def send(request, timeout):
    attempts.append(clock)
    wait(timeout)
    raise TimeoutError()
wait(201)
report(sent, error_of(lock.keep), len(attempts) > 1, clock - sent[-1][1] <= 0.9 * 600)`;
  const sent = [
    ["POST", 0],
    ["PUT", 250],
    ["PUT", 500],
  ];
  expect(await reportOf(await lossyProxy(), code)).toEqual([sent, "TimeoutError", true, true]);
});

test("A watch shows only whole transactions, and follows large values and a restore", async () => {
  // Each change writes the first and the last key of three pages. Two changes fall between pages.
  const code = `
keys = [f"app/many/{n:03}" for n in range(210)]
for start in (0, 70, 140): transact(*(put(key, 0) for key in keys[start:start + 70]))
def as_root(path, body=None):
    headers = {"Authorization": "Bearer " + os.environ["ROOT_TOKEN"], "Content-Type": "application/x-ndjson"}
    while True:
        status, _, data = real_send(Request("${cluster.url}/v1/ns/shop" + path, body, headers), 120)
        if status == 200: return data
        assert status >= 500 or json.loads(data)["retryable"], data
        time.sleep(1)
export = as_root("/export")
expected = dict.fromkeys(keys, "0")
states, between_pages = [dict(expected)], [1, 2]
def change(value, *deleted):
    transact(put(keys[0], value), put(keys[-1], value), *({"op": "delete", "key": key} for key in deleted))
    expected.update({keys[0]: str(value), keys[-1]: str(value)})
    for key in deleted: del expected[key]
    states.append(dict(expected))
def send(request, timeout):
    if "cursor=" in request.full_url and between_pages: change(between_pages.pop(0))
    return real_send(request, timeout)
views = watch("app/many/")
def converge():
    for view in views:
        assert view in states, f"torn: {len(view)} keys, {view[keys[0]][:9]} and {view.get(keys[-1], '')[:9]}"
        if view == expected: return
converge()
for n in range(3, 9):
    change(n, keys[n])
    if n % 2 == 0: converge()
change("x" * 70_000)
converge()
expected = states[0]
as_root("/import?replace", export)
converge()`;
  await python(await lossyProxy(21), code);
});

test("A dead instance disappears, and a live one registers again after losing its key", async () => {
  const url = await lossyProxy(3);
  const start = (name: string) => startPython(url, `register("${name}", "${name}:80", ttl=3)`);
  const awaitInstances = (...names: string[]) =>
    python(
      cluster.url,
      `next(v for v in watch("app/instances/") if sorted(map(json.loads, v.values())) == ${JSON.stringify(names)})`,
    );
  start("live");
  const kill = start("dead");
  await awaitInstances("dead:80", "live:80");
  kill();
  await asRoot("DELETE", "/keys/app/instances/live");
  await awaitInstances("live:80");
});

test("The service follows the configuration, and leads again after losing its lock", async () => {
  startPython(await lossyProxy(), "lead()");
  for (const greeting of ["one", "two"]) {
    await asRoot("PUT", "/keys/app/config/greeting", greeting);
    await expect.poll(() => valueOf("app/banner")).toBe(greeting.toUpperCase());
    await asRoot("DELETE", "/keys/app/leader");
  }
});
