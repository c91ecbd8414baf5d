/** The status shows how far a deployment is. These tests also tie the reported release to package.json. */
import { expect, test } from "vitest";
import packageJson from "../../../package.json" with { type: "json" };
import type { ClusterStatus } from "../../../src/protocol/cluster-status.ts";
import { runInWorld } from "../../cli/cli-in-world.ts";
import { Deployment, minuteMs } from "./releases.ts";

const { version } = packageJson;

test("The status names the release of the Worker and of each replica, awake and asleep", () =>
  new Deployment("present").run(async (store) => {
    await store.ask("PUT", "/keys/a", "1");
    for (const asleep of [false, true]) {
      const status = JSON.parse((await store.ask("GET", "/cluster")).text) as ClusterStatus;
      const releases = [status, ...status.replicas].map(({ release }) => release);
      expect(releases, "`release` in src/protocol/version.ts").toEqual(Array(4).fill(version));
      expect(status.asleep).toBe(asleep);
      await store.world.pause(minuteMs);
    }
  }));

test.each([
  [
    "present",
    `releases: Worker ${version}; replicas 1 (${version}), 2 (0.10 or earlier), 3 (${version})`,
  ],
  ["0.10", undefined],
] as const)("A Worker of the release %s shows the status of mixed replicas", (edge, line) =>
  new Deployment("0.10").run(async (store) => {
    store.deploy(edge, (name) => (name === "shop/2" ? "0.10" : "present"));
    await store.ask("PUT", "/keys/a", "1");
    await store.world.pause(minuteMs);
    const { code, stderr } = await runInWorld(store.world, "cluster status --check");
    expect([code, /releases: .*/.exec(stderr)?.[0]]).toEqual([0, line]);
  }),
);
