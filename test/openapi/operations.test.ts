/** Compares the table through which the tools call the store with the operations of the server. */
import { expect, test } from "vitest";
import { operations } from "../../src/edge/api-docs/operations.ts";
import { namespaceOperations, storeOperations } from "../../src/protocol/operations.ts";

const rows = [
  ...Object.entries(storeOperations).map(([id, row]) => ({ id, row, base: "/v1" })),
  ...Object.entries(namespaceOperations).map(([id, row]) => ({
    id,
    row,
    base: "/v1/ns/{namespace}",
  })),
];

test.each(rows)("the server has $id as the tools call it", ({ id, row, base }) => {
  const [method, path, , field] = row;
  const served = operations.find((operation) => operation.id === id);
  expect(served).toMatchObject({ method, path: base + path });
  const mediaTypes = Object.values(served!.responses).flatMap((each) => each.mediaTypes ?? []);
  expect(field !== undefined, "has a field").toBe(mediaTypes.includes("application/json"));
});

test("the tools take a request for a read only if the server does, or if it changes no data", () => {
  const disputed = rows.filter(({ id, row: [, , effect] }) => {
    const { method, isRead = method === "GET" } = operations.find((each) => each.id === id)!;
    return isRead !== (effect === "read");
  });
  expect(disputed.map(({ id }) => id)).toEqual(["createToken", "compactNamespace", "checkCluster"]);
});
