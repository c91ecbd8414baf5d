/** The checks after a life, whatever its fault. Values begin with "kept-" if they must stay, and with "gone-" if they must go. */
import { expect } from "vitest";
import type { NamespaceCheck } from "../../../../src/protocol/check.ts";
import { hour } from "../../../world/walk/time.ts";
import type { Operator } from "./operator.ts";

/** Checks what the replicas must do without a request, and then that the namespace works after a restart. */
export async function checkEnd(operator: Operator): Promise<void> {
  const { world } = operator;
  await operator.rest(28 * hour);
  expect(operator.holders(/gone-/), "objects with deleted values").toEqual([]);
  const holders = operator.holders(/kept-/).sort();
  const statuses = await Promise.all(world.replicas().map((each) => world.describe(each)));
  const states = statuses.flatMap((each) =>
    each.type === "status" ? `revision ${each.revision} with hash ${each.stateHash}` : [],
  );
  expect([...new Set(states)], "the states").toHaveLength(1);

  world.deploy();
  const members = await operator.members();
  const voters = members.map(({ id, role }) => (role === "voter" ? `shop/${id}` : role));
  expect(holders, "objects with values").toEqual(voters.sort());
  await operator.expectValues();
  await operator.put("last", "1");
  await expectIntact(operator);
  await expectListed(operator);
  const bugs = world.errors.filter((line) => /(Type|Range|Reference)Error|Invariant/.test(line));
  expect(bugs, "the log").toEqual([]);
}

/** The client retries a cancelled request only after an hour. A namespace with keys must then be complete. */
export async function checkAbandoned(operator: Operator): Promise<void> {
  await operator.rest(hour);
  const reply = await operator.ask("GET", "/keys");
  if (reply?.status !== 200 || reply.json.keys.length === 0) return;
  await expectListed(operator);
  const roles = (await operator.members()).map(({ role }) => role);
  expect(new Set(roles), "the roles").toEqual(new Set(["voter"]));
}

/** A namespace that is not listed gets no backups. */
async function expectListed(operator: Operator): Promise<void> {
  const { namespaces } = (await operator.send("GET", "/v1/ns")).json;
  expect(namespaces, "the list").toContainEqual(expect.objectContaining({ name: "shop" }));
}

async function expectIntact(operator: Operator): Promise<void> {
  const step = async (query: string): Promise<NamespaceCheck> =>
    (await operator.send("POST", `/cluster/check${query}`)).json;
  let check = await step("");
  while (check.cursor) check = await step(`?cursor=${check.cursor}`);
  expect(check.replicas.filter(({ result }) => result !== "intact")).toEqual([]);
}
