import { expect, test } from "vitest";
import { canCronPlaceData } from "../../src/deploy/cron-placement.ts";

const [minutely, daily] = ["* * * * *", "0 3 * * *"];
const auto = { REGIONS: "auto" };

test.each([
  [[], "BACKUPS", false],
  [[daily], "BACKUPS", false],
  [["0 * * * *"], "BACKUPS_EU", false],
  [[daily], "IMAGES", true],
  [[minutely], "BACKUPS", true],
  [[daily, minutely], "BACKUPS", true],
])("The triggers %j with the bucket %s can place data: %s", (crons, binding, expected) => {
  const config = { vars: auto, triggers: { crons }, r2_buckets: [{ binding }] };
  expect(canCronPlaceData(config, [])).toBe(expected);
});

test.each([
  [auto, [], true],
  [{}, [], false],
  [{ REGIONS: "weur,eeur,enam" }, [], false],
  [{ ...auto, LEADER_REGIONS: "weur" }, [], false],
  [{ ...auto, REPLICA_URLS: "{}" }, [], false],
  [auto, ["--var", "REGIONS:weur"], false],
  [{}, ["--var=REGIONS:auto"], true],
])("A trigger with %j and the options %j can place data: %s", (vars, args, expected) => {
  const config = { vars, triggers: { crons: [minutely] }, r2_buckets: [] };
  expect(canCronPlaceData(config, args)).toBe(expected);
});

test("A trigger on the command line counts", () => {
  const config = { vars: auto, triggers: {}, r2_buckets: [] };
  expect(canCronPlaceData(config, [])).toBe(false);
  expect(canCronPlaceData(config, ["--triggers", minutely])).toBe(true);
});
