// @module-tag long
/** Local cluster: leadership transfers and membership changes under load. */
import { expect, test } from "vitest";
import { startCluster } from "../../src/cluster/start.ts";
import { leaderOf, settled } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import {
  StoreClient,
  Writer,
  isWritten,
  findMissingKeys,
} from "../support/clients/store-client.ts";

interface Members {
  readonly id: string;
  readonly done: boolean;
  readonly members: readonly {
    readonly id: string;
    readonly role: string;
    readonly replaces: string | null;
  }[];
}

/** Changes the members and waits until the change is complete. */
async function change(client: StoreClient, method: string, path: string, body?: object) {
  const answer = await client.send(
    method,
    `/cluster/members${path}`,
    body === undefined ? undefined : JSON.stringify(body),
  );
  expect([200, 201, 202], answer.body).toContain(answer.status);
  const result = JSON.parse(answer.body) as Members;
  expect(result.done).toBe(answer.status !== 202);
  if (result.done) return result;
  return eventually("the change is complete", async () => {
    const now = JSON.parse((await client.send("GET", "/cluster/members")).body) as Members;
    return now.members.every(({ role, replaces }) => role === "voter" && replaces === null) && now;
  });
}

const idsOf = ({ members }: Members): string => members.map(({ id }) => id).join(" ");

// test/service/failover/latency-bounds.slow.test.ts checks that no write is refused.
test("no write is lost while a group transfers its leadership, grows, shrinks, and has every replica replaced", async () => {
  const cluster = await startCluster({ vars: steadyTimers });
  try {
    const client = StoreClient.retrying(cluster.url);
    expect(isWritten(await client.put("first", "1"))).toBe(true);
    await settled(cluster);
    const writers = [1, 2, 3].map((n) => new Writer(client, `members-${n}`).start());
    for (const replica of ["3", "2", "3", "1"]) {
      await Promise.all(writers.map((writer) => writer.progress(5)));
      const answer = await client.send("POST", "/cluster/leader", JSON.stringify({ replica }));
      expect(answer.status, answer.body).toBe(200);
      expect(JSON.parse(answer.body)).toMatchObject({ leader: replica });
      expect(await leaderOf(cluster)).toBe(replica);
    }
    const steps: readonly [string, string, object | undefined, string][] = [
      ["POST", "", { region: "local" }, "1 2 3 4"],
      ["POST", "", { region: "local" }, "1 2 3 4 5"],
      ["DELETE", "/4", undefined, "1 2 3 5"],
      ["DELETE", "/2", undefined, "1 3 5"],
      ["POST", "", { replaces: "1" }, "3 5 6"],
      ["POST", "", { replaces: "3" }, "5 6 7"],
      ["POST", "", { replaces: "5" }, "6 7 8"],
    ];
    for (const [method, path, body, ids] of steps) {
      await Promise.all(writers.map((writer) => writer.progress(5)));
      expect(idsOf(await change(client, method, path, body))).toBe(ids);
    }
    await Promise.all(writers.map((writer) => writer.progress(5)));
    await Promise.all(writers.map((writer) => writer.stop()));
    for (const { acknowledged } of writers) {
      expect(await findMissingKeys(client, acknowledged)).toEqual([]);
    }
    const { replicas } = await settled(cluster);
    expect(replicas.map(({ id }) => id)).toEqual(["6", "7", "8"]);
  } finally {
    await cluster.stop();
  }
});
