import { expect, test, vi } from "vitest";
import { onRealStores, startMs } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";

onRealStores();

async function withLease() {
  const cli = new CliUnderTest();
  const id = (await cli.output(["lease", "grant", "--ttl", "1m"])).trimEnd();
  await cli.output(["put", "a\u001b", "1", "--lease", id]);
  return { cli, id };
}

test("a lease is shown with its keys, and a renewal moves its expiration", async () => {
  const { cli, id } = await withLease();
  expect(await cli.output(["lease", "show", id], { terminals: ["stdout"] })).toBe(
    `lease    ${id}\nttl      60 s\nexpires  2027-01-01T00:01:00Z\nkeys     1\nkey      a\\u001b\n`,
  );
  vi.setSystemTime(startMs + 30_000);
  expect(await cli.run(["lease", "renew", id])).toMatchObject({
    stdout: "",
    stderr: `quorumkv: lease ${id} expires at 2027-01-01T00:01:30Z\n`,
  });
  expect(JSON.parse(await cli.output(["lease", "show", id, "--json"]))).toMatchObject({
    lease: id,
    expires: startMs / 1000 + 90,
    keys: ["a\u001b"],
    list_complete: true,
  });
});

test("revoke asks on a terminal, and deletes the keys", async () => {
  const { cli, id } = await withLease();
  const revoke = (answer: string) =>
    cli.run(["lease", "revoke", id], { terminals: ["stdin", "stderr"], stdin: [answer] });
  expect(await revoke("n")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(`revoke the lease ${id}, and delete 1 key?`),
  });
  expect(await cli.output(["ls"])).not.toBe("");
  expect((await revoke("y")).code).toBe(0);
  expect(await cli.output(["ls"])).toBe("");
  for (const name of ["show", "renew", "revoke"]) {
    expect((await cli.run(["lease", name, id])).code, name).toBe(3);
  }
});

test("revoke succeeds if its first response is lost", async () => {
  const { cli, id } = await withLease();
  let count = 0;
  const fetch = async (url: string, init?: RequestInit) => {
    const response = await cli.fetch(url, init);
    if (count++ === 0) throw new Error("connection reset");
    return response;
  };
  const output = await cli.output(["lease", "revoke", id, "--json"], { fetch });
  expect(JSON.parse(output)).toMatchObject({ lease: id, deleted: 1, count_complete: true });
});

test.each([
  [["grant"], "--ttl"],
  [["grant", "--ttl", "soon"], "like 30, 500ms"],
  [["grant", "--ttl", "0"], "ttl"],
  [["revoke", ""], "the id of a lease"],
  [["revoke", ".."], "the id of a lease"],
  [["renew", "../keys/a"], "the id of a lease"],
])("lease %j is a usage error", async (args, message) => {
  expect(await new CliUnderTest().run(["lease", ...args])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(message),
  });
});
