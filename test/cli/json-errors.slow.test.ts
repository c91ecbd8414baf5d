/** With `--json`, a script can parse the standard error of a failed command. */
import { expect, test } from "vitest";
import { MemoryBucket } from "../support/edge/memory-bucket.ts";
import { Tenants } from "../world/tenants.ts";

test("The error is one JSON object with the earlier warnings, and a success prints them as text", () =>
  new Tenants({ backups: new MemoryBucket().binding }).run(["shop"], async (store) => {
    await store.backUp();
    for (const line of ["backup restore -n shop --json", "ns delete shop --json"]) {
      expect(JSON.parse((await store.cli(line)).stderr)).toMatchObject({
        code: "usage",
        messages: expect.arrayContaining([expect.stringMatching(/^warning: .* deletes:/)]),
      });
    }
    expect(await store.cli("ns delete shop --json --confirm shop")).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(
        /^quorumkv: the store is .*\nquorumkv: warning: .* deletes:[^]*deleted the namespace/,
      ),
    });
  }));
