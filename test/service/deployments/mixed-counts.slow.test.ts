import { expect, test } from "vitest";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { Deployment } from "./releases.ts";

test("A count with a delimiter is refused, and not wrong, while the replicas run the previous release", () =>
  new Deployment("present").run(async (store) => {
    for (const key of ["f/a", "f/b/c", "f/b:x"]) await store.ask("PUT", `/keys/${key}`, "1");
    const count = async (): Promise<unknown> =>
      JSON.parse(
        (await store.ask("GET", "/keys?count&prefix=f/&delimiter=/&except_suffix=:x")).text,
      );
    expect(await count()).toMatchObject({ count: 1, count_complete: true });
    store.deploy("present", () => previousRelease);
    expect(await count()).toMatchObject({ status: 400, code: "bad_parameter" });
  }));
