/** The history of a key while the previous release, which cannot list it, still runs. */
import { expect, test } from "vitest";
import { history } from "../../../src/client/history.ts";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { Store } from "../../structures/store.ts";
import { Deployment } from "./releases.ts";

const withValues = (work: (store: Deployment) => Promise<void>) =>
  new Deployment(previousRelease, { DEFAULT_HISTORY: "1h" }).run(async (store) => {
    for (const body of ["1", "2"]) await store.ask("PUT", "/keys/k", body);
    await store.ask("DELETE", "/keys/k");
    await work(store);
  });

test("The client says that the store must be upgraded", () =>
  withValues(async ({ world }) => {
    await expect(history(new Store(world).kv, "k").next()).rejects.toThrow("deploy quorumkv 0.14");
  }));

test.for(["linearizable", "any", "bounded&max_staleness=1s"])(
  "A request with the consistency level %s gets all values or a retryable error, until all replicas are upgraded",
  (level) =>
    withValues(async (store) => {
      const read = async (upgraded: string): Promise<string> => {
        const isUpgraded = (name: string): boolean => upgraded.includes(name.at(-1)!);
        store.deploy("present", (name) => (isUpgraded(name) ? "present" : previousRelease));
        const { text } = await store.ask("GET", `/history/k?consistency=${level}`);
        const { values, code, retryable } = JSON.parse(text);
        expect((await store.ask("GET", "/keys/k")).status).toBe(404);
        return values?.map(({ value }) => value).join() ?? `${code} ${retryable}`;
      };
      expect(await read("")).toBe("not_ready true");
      for (const upgraded of ["1", "23"])
        expect(await read(upgraded)).toMatch(/^(2,1|not_ready true)$/);
      expect(await read("123")).toBe("2,1");
    }),
);
