import { expect, test } from "vitest";
import { lockNameOf as nameAtEdge } from "../../../src/edge/locks/names.ts";
import { lockNameOf } from "../../../src/replica/writes/lock-key.ts";

test("The leader gives a lock the same name as the edge", async () => {
  const keys = Array.from({ length: 200 }, (_, length) => "k".repeat(length));
  keys.push('ü/"😀\\\n', "é".repeat(1024));
  expect(keys.map(lockNameOf)).toEqual(await Promise.all(keys.map(nameAtEdge)));
});
