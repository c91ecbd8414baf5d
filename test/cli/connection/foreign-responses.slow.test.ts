/** No command takes the response of a proxy, a login page or another server for a result. */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { storeHeaders } from "../../client/store-response.ts";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";
import { listen } from "../serve.ts";
import { WorkersKVMock } from "../migrate/workers-kv-mock.ts";

onRealStores();

const folder = mkdtempSync(join(tmpdir(), "quorumkv-cli-"));
afterAll(() => rmSync(folder, { recursive: true }));

const exported =
  '{"format":"quorumkv-export","version":1,"namespace":"a","revision":1}\n{"key":"a","value":"1"}\n{"done":true,"count":1,"revision":1}\n';

/** Commands that read the body of their first response as JSON. */
const readingJson = [
  "del --prefix a",
  "history a",
  "increment a",
  "append a/ 1",
  "follow a/",
  "ls",
  "ls --at 1700000000",
  'txn {"then":[]}',
  "lock a -- true",
  "lease grant --ttl 1m",
  "lease renew 1.a",
  "lease show 1.a",
  "lease revoke 1.a",
  "queue --check",
  "queue list a --check",
  "queue dead a",
  "queue retry a --all",
  "queue delete a --all --yes",
  "import",
  "import --dry-run",
  "import --replace",
  "backup create",
  "backup list",
  "backup namespaces",
  "backup download",
  "backup verify",
  "backup restore --yes",
  "ns create a",
  "ns show a",
  "ns list",
  "ns compact a",
  "token create --can read",
  "token list",
  "status",
  "cluster status",
  "cluster status --all",
  "cluster replace-region weur --to eeur --yes",
  "cluster left-regions",
  "cluster allow-region weur",
  "cluster top",
  "cluster members",
  "cluster add --region weur",
  "cluster remove 1",
  "cluster transfer 1",
  "cluster check",
  "cluster optimize",
  "cluster rebuild --survivor 1 --lost 2,3 --confirm yes",
];

const commands = [
  ...readingJson,
  "get a",
  "put a 1",
  "del a",
  "touch a --ttl 1m",
  "queue retry a 1",
  "queue delete a 1",
  "watch a",
  "watch a --from 0",
  "export",
  `export -o ${join(folder, "export")}`,
  "restore --revision 1 --yes",
  "migrate --from-kv src",
  "backup delete 1 --yes",
  "ns delete a --yes",
  "token revoke a",
  "verify",
  "verify --cold",
];

async function run(command: string, respond: () => Response) {
  const cli = new CliUnderTest();
  const source = new WorkersKVMock(async () => respond());
  source.items.set("a", { value: "1" });
  const state = command.startsWith("migrate") ? ["--state", join(folder, crypto.randomUUID())] : [];
  const args = ["--json", ...command.split(" "), ...state];
  const surroundings = { fetch: source.fetch, env: source.env, stdin: [exported] };
  const { code, stdout, stderr } = await cli.run(args, surroundings);
  return { code, stdout, error: JSON.parse(stderr.trim().split("\n").at(-1)!) };
}

const foreignError = {
  code: expect.toBeOneOf([1, 5]),
  stdout: "",
  error: expect.objectContaining({
    code: "bad_response",
    detail: expect.stringContaining("(from http://store.test)"),
  }),
};

const page = (status: number): Response =>
  new Response("<title>Sign in</title>", { status, headers: { "Content-Type": "text/html" } });

test("the table has every command that uses a store", async () => {
  const namesIn = async (...group: readonly string[]): Promise<readonly string[]> => {
    const help = /\n(?:\w+ c|C)ommands:\n[^]*/.exec(
      await new CliUnderTest().output([...group, "--help"]),
    )?.[0];
    const names = (help?.match(/(?<=^  )\w[\w-]*/gm) ?? []).filter((name) => name !== "help");
    if (names.length === 0) return [group.join(" ")];
    return (await Promise.all(names.map((name) => namesIn(...group, name)))).flat();
  };
  const isTested = (name: string) => commands.some((each) => `${each} `.startsWith(`${name} `));
  const others = (await namesIn()).filter((name) => !isTested(name));
  expect(others).toEqual(["init", "dev", "demo", "deploy", "completion"]);
});

describe.each([
  ["a login page", () => page(200)],
  ["JSON with status 200", () => Response.json({ ok: false, revision: 1, done: true, count: 0 })],
  ["status 204", () => new Response(null, { status: 204 })],
  ["status 404", () => Response.json({ code: "not_found" }, { status: 404 })],
  ["status 412", () => page(412)],
])("%s", (_, respond) => {
  test.each(commands)("fails quorumkv %s", async (command) => {
    expect(await run(command, respond)).toEqual(foreignError);
    expect(readdirSync(folder)).not.toContain("export");
  });
});

test.each(["ls", "ns list"])("a login page leaves no outcome of %s unknown", async (command) => {
  const failure = { code: 1, error: { outcome: "not_applied" } };
  expect(await run(command, () => page(200))).toMatchObject(failure);
});

test.each(readingJson)("a replaced body fails quorumkv %s", async (command) => {
  const respond = () => Response.json({ ok: false }, { headers: storeHeaders });
  expect(await run(command, respond)).toEqual(foreignError);
});

test("the error after a redirect names the address that has responded", async () => {
  const server = createServer(({ url }, response) => {
    if (url!.startsWith("/login")) response.end("Sign in");
    else response.writeHead(302, { Location: "/login?session=secret" }).end();
  });
  const url = `http://127.0.0.1:${await listen(server)}`;
  const args = ["--url", url, "token", "revoke", "a"];
  expect(await new CliUnderTest().run(args, { fetch })).toMatchObject({
    code: 5,
    stderr: expect.stringContaining(`(from ${url}/login after a redirect)`),
  });
});

test.each([
  ["GET /keys", () => page(200)],
  ["GET /keys", () => Response.json({ result: [] })],
  ["POST /bulk/get", () => Response.json({ ok: false })],
  ["GET /values/a", () => page(200)],
  ["GET /values/a", () => Response.json({ ok: false })],
  ["GET /values/a", () => new Response(null, { status: 204 })],
  ["GET /values/a", () => page(404)],
  ["GET /values/a", () => Object.defineProperty(new Response("x"), "redirected", { value: true })],
])("migrate changes no key after a foreign response to %s: %#", async (request, respond) => {
  const cli = new CliUnderTest();
  const source = new WorkersKVMock(cli.fetch);
  const args = ["migrate", "--from-kv", "src", "--state", join(folder, crypto.randomUUID())];
  const surroundings = { fetch: source.fetch, env: source.env };
  for (const name of ["a", "b"]) source.items.set(name, { value: Uint8Array.of(255) });
  await cli.output(args, surroundings);
  source.fault = (each) => (each === request ? respond() : null);
  expect(await cli.run(args, surroundings)).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/\(from (http:\/\/cloudflare\.test\/client\/v4|.*redirect)\)/),
  });
  expect([...(await cli.run(["get", "a"])).bytes]).toEqual([255]);
});
