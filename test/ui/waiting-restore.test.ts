import { afterEach, expect, test, vi } from "vitest";
import { importKeys } from "../../src/ui/store/import.ts";
import { Store } from "../../src/ui/store/store.ts";

afterEach(() => void vi.unstubAllGlobals());

test("The dashboard does not wait for another restore, since its safety backup would be outdated", async () => {
  const problem = {
    code: "restore_in_progress",
    detail: "",
    outcome: "not_applied",
    retryable: true,
  };
  const headers = { "Content-Type": "application/problem+json", "Retry-After": "0" };
  const fetch = vi.fn(async () => Response.json({ imported: 0 }));
  fetch.mockResolvedValueOnce(Response.json(problem, { status: 409, headers }));
  vi.stubGlobal("fetch", fetch);
  const options = { token: null, onUnauthorized() {}, onConnection() {} };
  const connection = new Store({ url: "http://store.test", ...options }).open("shop");
  await expect(
    importKeys(connection, new Uint8Array(), { format: undefined, replace: true }),
  ).rejects.toMatchObject({ code: "restore_in_progress" });
  expect(fetch).toHaveBeenCalledOnce();
});
