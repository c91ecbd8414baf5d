/** The outcome of a request for a backup whose bucket fails. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { onRealStores } from "../store-under-test.ts";
import { BackupsUnderTest } from "./backups-under-test.ts";

onRealStores();
// The shortest delay before each retry.
beforeEach(() => void vi.spyOn(Math, "random").mockReturnValue(0));
afterEach(() => void vi.restoreAllMocks());

test.each([
  ["creation", "POST", "put", 2],
  ["deletion", "DELETE", "delete", 0],
])(
  "The %s of a backup is in doubt if the bucket loses its responses",
  async (_, method, call, left) => {
    const store = new BackupsUnderTest();
    await store.put("a", "1");
    const id = await store.backUp();
    await store.put("a", "2");
    store.bucket.after = (each) => {
      if (each.startsWith(call) && each.endsWith(".json")) throw new Error("lost");
    };
    const headers = method === "POST" ? { Prefer: "respond-async" } : {};
    const path = method === "POST" ? "/backups" : `/backups/${id}`;
    const response = await store.send(method, path, { headers });
    expect(await response.json()).toMatchObject({ code: "unavailable", outcome: "unknown" });
    const { backups } = await (
      await store.send("GET", "/backups")
    ).json<{
      backups: object[];
    }>();
    expect(backups).toHaveLength(left);
  },
);
