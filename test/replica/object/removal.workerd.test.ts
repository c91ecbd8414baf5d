import { expect, test } from "vitest";
import { fromBytes } from "../../../src/protocol/codec.ts";
import { eventually } from "../../support/eventually.ts";
import { GroupUnderTest, sleepSoon } from "../group-under-test.ts";

sleepSoon();

test("A removed replica keeps only its votes and the remaining members", async () => {
  const group = new GroupUnderTest();
  await group.put("a", "x");
  const leader = await group.settled();
  const gone = group.ids.find((id) => id !== leader.id)!;
  const rows = (): Promise<number[]> =>
    group.inside(gone, (_, { storage }) =>
      ["log", "blocks", "machine", "long_values", "raft"].map((table) =>
        Number(storage.sql.exec(`SELECT count(*) AS n FROM ${table}`).one()["n"]),
      ),
    );
  await group.written([gone]);
  expect((await rows()).slice(0, 3).every((count) => count > 0)).toBe(true);
  await group.remove(gone);
  await eventually("the replica has left", async () => (await group.status(gone)) === null);
  expect(await rows()).toEqual([0, 0, 0, 0, 1]);
  const status = await group.fetch(gone, "GET", "/status");
  const others = group.ids.filter((id) => id !== gone);
  expect(fromBytes(await status.arrayBuffer())).toMatchObject({
    type: "left",
    members: others.map((id) => ({ id })),
  });
});
