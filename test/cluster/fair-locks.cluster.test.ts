// @module-tag long
/** The queue of a lock with the WebSockets and timers of workerd. */
import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../src/cluster/start.ts";
import { eventually } from "../support/eventually.ts";
import { type ApiResponse, HttpApi } from "../support/clients/http-api.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";

test("Waiters get a lock in their order of arrival, and leave no watch", async () => {
  const cluster = await startCluster({ replicas: 3, vars: steadyTimers });
  onTestFinished(() => cluster.stop());
  const api = new HttpApi(cluster.url);
  const acquire = (): Promise<ApiResponse> => api.send("POST", "/locks/job?ttl=10m&wait=60s");
  const release = ({ json }: ApiResponse): Promise<ApiResponse> =>
    api.send("DELETE", `/locks/job?token=${(json as { token: number }).token}`);
  const untilPolls = (count: number): Promise<unknown> =>
    eventually(`${count} long polls`, async () => {
      const { text } = await api.ask("GET", "/metrics?ns=default");
      const lines = [...text.matchAll(/^quorumkv_replica_watches\{.*"poll".*\} (\d+)$/gm)];
      return lines.length > 0 && lines.reduce((sum, [, n]) => sum + Number(n), 0) === count;
    });

  const first = await acquire();
  const order: number[] = [];
  const turns: Promise<unknown>[] = [];
  for (let i = 0; i < 5; i++) {
    const turn = acquire().then((lock) => {
      order.push(i);
      return release(lock);
    });
    turns.push(turn);
    await untilPolls(i + 1);
  }
  await release(first);
  await release(await acquire());
  expect(order).toEqual([0, 1, 2, 3, 4]);
  await Promise.all(turns);
  await untilPolls(0);
});
