import { expect, test } from "vitest";
import { FirstCalls } from "../../../src/routing/calls/first-calls.ts";

const empty = { type: "uninitialised" };
const reservation = { ...empty, storage: 7 };

test.each([
  ["a member", {}, false, null],
  ["an empty replica", { isEmpty: true }, false, empty],
  ["an empty replica", { isEmpty: true, reservation }, true, reservation],
  ["an empty replica that has reserved nothing", { isEmpty: true }, true, null],
])("[B1] [B5] The first call to %s serves once: %j", async (_, response, reserves, status) => {
  const calls = Object.assign(new FirstCalls(() => {}), { reserves });
  calls.add("1", Promise.resolve(response));
  expect(await calls.take("1", reserves)).toEqual(status);
  expect(calls.take("1", reserves)).toBeNull();
});
