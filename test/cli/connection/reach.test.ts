import { expect, onTestFinished, test, vi } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest, storeLine } from "../cli-under-test.ts";

onRealStores();

/** Fails as `fetch` of Node does. */
const failure = (code: string, message: string) =>
  new TypeError("fetch failed", { cause: Object.assign(new Error(message), { code }) });

test.each([
  ["ECONNREFUSED", "nothing listens there"],
  ["ENOTFOUND", "the host name is unknown"],
  ["DEPTH_ZERO_SELF_SIGNED_CERT", "self-signed certificate"],
])("%s is reported at once, and no write was sent", async (code, reason) => {
  let attempts = 0;
  const fetch = async () => {
    attempts++;
    throw failure(code, "self-signed certificate");
  };
  expect(await new CliUnderTest().run(["put", "a", "1"], { fetch })).toMatchObject({
    code: 1,
    stderr: `quorumkv: cannot connect to http://store.test: ${reason}\n`,
  });
  expect(attempts).toBe(1);
});

test("without a URL, the message explains how to start a cluster", async () => {
  const fetch = async () => {
    throw failure("ECONNREFUSED", "");
  };
  const { stderr } = await new CliUnderTest().run(["ls"], {
    fetch,
    env: { QUORUMKV_URL: undefined },
  });
  expect(stderr).toContain(
    "http://127.0.0.1:8787: nothing listens there. Start a local cluster with",
  );
});

test("a store that has responded before is tried again", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "1"]);
  await cli.output(["put", "b", "2"]);
  let attempts = 0;
  const fetch = async (url: string, init?: RequestInit) => {
    attempts++;
    if (attempts === 2) throw failure("ECONNREFUSED", "");
    return cli.fetch(url, init);
  };
  await cli.output(["del", "a", "b"], { fetch });
  // The last request asks for the history.
  expect(attempts).toBe(4);
  expect(await cli.output(["ls"])).toBe("");
});

test("a store that no longer responds is named while it is tried again", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "1"]);
  await cli.output(["put", "b", "1"]);
  // Otherwise the fifth pause has a random length, and may end before the message is due.
  const random = vi.spyOn(Math, "random").mockReturnValue(0.5);
  onTestFinished(() => random.mockRestore());
  let attempts = 0;
  const fetch = async (url: string, init?: RequestInit) => {
    attempts++;
    if (attempts > 1 && attempts < 7) throw failure("ECONNREFUSED", "");
    return cli.fetch(url, init);
  };
  expect(await cli.run(["del", "a", "b"], { fetch })).toMatchObject({
    code: 0,
    stderr: `${storeLine}quorumkv: cannot connect to http://store.test: nothing listens there; trying again
quorumkv: deleted 2 keys, starting at revision 3
quorumkv: the namespace ${cli.store.namespace} keeps no history, so only a backup can undo this\n`,
  });
});
