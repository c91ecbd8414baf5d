/** The leader decides about locked keys, and logs only commands that the previous release applies alike. */
import { afterEach, expect, test, vi } from "vitest";
import type { ClusterStatus } from "../../../src/protocol/cluster-status.ts";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { Deployment } from "./releases.ts";

afterEach(() => void vi.restoreAllMocks());

test("Followers of the previous release apply refused writes, releases and kept locks, also after a rollback", () =>
  new Deployment("present").run(async (store) => {
    const { world } = store;
    vi.spyOn(console, "warn").mockImplementation(() => {});
    store.buildOf = (name) => (["shop/2", "shop/3"].includes(name) ? previousRelease : "present");
    const put = (): Promise<{ status: number; text: string }> =>
      world.ask("enam", "PUT", "/keys/job", { body: "1", headers: { "Idempotency-Key": "k" } });
    const acquire = () => store.ask("POST", "/locks/job?ttl=1h", "");
    await store.ask("PUT", "/keys/a", "1");
    const { text: exported } = await store.ask("GET", "/export");
    const { token } = JSON.parse((await acquire()).text);
    expect(JSON.parse((await put()).text).code).toBe("key_locked");
    const txn = JSON.stringify({ then: [{ op: "touch", key: "job", ttl: 60 }] });
    expect(JSON.parse((await store.ask("POST", "/txn", txn)).text).code).toBe("key_locked");
    const replaced = JSON.parse((await store.ask("POST", "/locks/done?ttl=1h", "")).text).token;
    const headers = { "If-Match": `"${replaced}"` };
    await world.succeed("enam", "PUT", "/keys/done", { body: "1", headers });
    expect((await store.ask("DELETE", `/locks/done?token=${replaced}`)).status).toBe(412);
    expect((await store.ask("POST", "/import?replace", exported)).status).toBe(200);
    expect(JSON.parse((await store.ask("PUT", "/keys/job", "1")).text).code).toBe("key_locked");
    await store.ask("DELETE", "/keys/job");
    expect((await store.ask("POST", "/import?replace", exported)).status).toBe(200);
    await world.pause(5000);
    const { replicas } = JSON.parse((await store.ask("GET", "/cluster")).text) as ClusterStatus;
    expect(replicas.map(({ stateHash }) => stateHash)).toEqual(
      Array(3).fill(replicas[0]!.stateHash ?? "a hash"),
    );

    store.deploy(previousRelease);
    expect((await put()).status).toBe(409);
    expect((await acquire()).status).toBe(409);
    expect((await store.ask("GET", "/keys/a")).text).toBe("1");
    await store.ask("DELETE", `/locks/job?token=${token}`);
    expect((await acquire()).status).toBe(200);
  }));
