/** The editor sends a value only if it must. */
import { expect, test } from "vitest";
import { Connection } from "../../src/client/connection.ts";
import { type Draft, draftOf, toNewValue } from "../../src/ui/model/value.ts";
import { loadValue, saveValue } from "../../src/ui/store/keys.ts";
import { RestoreUnderTest } from "../cli/restore/restore-under-test.ts";

test("The expiry of a long value changes without its bytes, and only at its revision", async () => {
  const store = await RestoreUnderTest.open();
  let sent = 0;
  const fetch = (url: string, init?: RequestInit): Promise<Response> => {
    sent = (init?.body as string | Uint8Array | undefined)?.length ?? 0;
    return store.fetch(url, init);
  };
  const connection = new Connection({ url: "http://store.test", fetch }, store.namespace);
  const bytes = new Uint8Array(1_100_000).fill(255);
  await saveValue(connection, "a", { bytes, contentType: "image/png", metadata: '"x"' }, 0);
  const load = async () => (await loadValue(connection, "a", { maxBytes: Infinity }))!;
  const save = (draft: Draft) =>
    saveValue(connection, "a", toNewValue(draft), draft.base, draft.source);
  const first = draftOf(await load());

  const revision = await save({ ...first, expiry: "ttl", ttl: "1h" });
  expect(sent).toBeLessThan(200);
  const touched = await load();
  const attributes = { revision, size: bytes.length, contentType: "image/png", metadata: '"x"' };
  expect(touched).toMatchObject({ ...attributes, expires: expect.any(Number) });
  await expect(save(first)).rejects.toMatchObject({ code: "precondition_failed" });
  await save({ ...draftOf(touched), expiry: "none" });
  expect((await load()).expires).toBeNull();

  for (const change of [{ metadata: "1" }, { contentType: "" }, { body: bytes.with(999, 0) }]) {
    await save({ ...draftOf(await load()), ...change });
    expect(sent).toBe(bytes.length);
  }
  // An earlier value replaces the present one.
  await save({ ...first, base: (await load()).revision });
  expect(sent).toBe(bytes.length);
});
