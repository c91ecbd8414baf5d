/** Usage and Replicas take their verdict from `/metrics`, and Namespaces from `/v1/status`. */
import { expect, test } from "vitest";
import { isFull, type StatusPage } from "../../src/protocol/store-status.ts";
import { parseMetrics, stateOf } from "../../src/ui/model/metrics.ts";
import { verdictOf } from "../../src/ui/model/verdict.ts";
import { bearer, rootToken } from "../world/access-control.ts";
import { Tenants } from "../world/tenants.ts";

test("All pages have the same verdict while replicas fail, return and are cut off", () =>
  new Tenants().run(["shop"], async ({ world }) => {
    const labels = new Set<string>();
    const read = async (path: string): Promise<string> =>
      (await world.succeed("enam", "GET", path, bearer(rootToken))).text;
    const compare = async (): Promise<string | null> => {
      await world.ask("enam", "PUT", "/keys/a", { body: "1", ...bearer(rootToken) });
      await world.pause(300);
      const [metrics, status] = await Promise.all(["/metrics?ns=shop", "/v1/status"].map(read));
      const [row] = (JSON.parse(status!) as StatusPage).namespaces;
      const state = stateOf(parseMetrics(metrics!));
      expect(state).toMatchObject(verdictOf(row!.attention[0]?.reason, isFull(row!)));
      labels.add(state.label);
      return state.outage;
    };
    expect(await compare()).toBeNull();
    world.replica("3").strike("dead");
    expect(await compare()).toBeNull();
    world.replica("2").strike("dead");
    expect(await compare()).toMatch(/^1 of 3 replicas respond: writes and default reads fail/);
    for (const id of ["2", "3"]) world.replica(id).strike(null);
    for (let i = 0; i < 5; i++) await compare();
    world.cut("1", "2");
    world.cut("1", "3");
    world.cut("2", "3");
    expect(await compare()).toContain("cannot reach each other");
    expect([...labels]).toEqual(
      expect.arrayContaining([
        "Healthy",
        "Survives no further failure",
        "No majority",
        "No leader",
      ]),
    );
  }));
