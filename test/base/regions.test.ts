import { describe, expect, test } from "vitest";
import { type Region, sortByLatency, clientRegionOf } from "../../src/base/regions.ts";
import { locationHints } from "../../src/protocol/settings.ts";

const requestFrom = (cf: object | undefined): Request => ({ cf }) as unknown as Request;

describe("The region of a client", () => {
  test.each([
    [{ continent: "NA", longitude: "-122.4" }, "wnam"],
    [{ continent: "NA", longitude: "-74.0" }, "enam"],
    [{ continent: "NA" }, "enam"],
    [{ continent: "SA", longitude: "-46.6" }, "sam"],
    [{ continent: "EU", longitude: "-0.1" }, "weur"],
    [{ continent: "EU", longitude: "21.0" }, "eeur"],
    [{ continent: "EU" }, "weur"],
    [{ continent: "AF", longitude: "28.0" }, "afr"],
    [{ continent: "AS", longitude: "55.3" }, "me"],
    [{ continent: "AS", longitude: "103.8" }, "apac-se"],
    [{ continent: "AS", longitude: "139.7" }, "apac-ne"],
    [{ continent: "AS" }, "apac"],
    [{ continent: "AS", longitude: "east" }, "apac"],
    [{ continent: "OC", longitude: "151.2" }, "oc"],
    [{ continent: "AN", longitude: "0" }, null],
    [{ country: "T1" }, null],
    [{}, null],
    [undefined, null],
  ])("with %j is %s", (cf, region) => {
    expect(clientRegionOf(requestFrom(cf))).toBe(region);
  });

  test.each([
    ["Vancouver", "NA", 49.3, -123.1, "wnam"],
    ["Mexico City", "NA", 19.4, -99.1, "enam"],
    ["Bogota", "SA", 4.7, -74.1, "sam"],
    ["Lisbon", "EU", 38.7, -9.1, "weur"],
    ["Helsinki", "EU", 60.2, 24.9, "eeur"],
    ["Lagos", "AF", 6.5, 3.4, "afr"],
    ["Istanbul", "AS", 41.0, 29.0, "eeur"],
    ["Tel Aviv", "AS", 32.1, 34.8, "eeur"],
    ["Riyadh", "AS", 24.7, 46.7, "me"],
    ["Mumbai", "AS", 19.1, 72.9, "apac-se"],
    ["Bangkok", "AS", 13.8, 100.5, "apac-se"],
    ["Jakarta", "AS", -6.2, 106.8, "apac-se"],
    ["Makassar", "AS", -5.1, 119.4, "apac-se"],
    ["Jayapura", "AS", -2.5, 140.7, "apac-se"],
    ["Hong Kong", "AS", 22.3, 114.2, "apac"],
    ["Manila", "AS", 14.6, 121.0, "apac"],
    ["Taipei", "AS", 25.0, 121.6, "apac"],
    ["Shanghai", "AS", 31.2, 121.5, "apac"],
    ["Seoul", "AS", 37.6, 127.0, "apac-ne"],
    ["Tokyo", "AS", 35.7, 139.7, "apac-ne"],
    ["Sydney", "OC", -33.9, 151.2, "oc"],
  ])("in %s is that of its nearest replicas", (_, continent, north, east, region) => {
    const cf = { continent, latitude: String(north), longitude: String(east) };
    expect(clientRegionOf(requestFrom(cf))).toBe(region);
  });
});

const placed = (...regions: string[]) =>
  regions.map((region, i) => ({ id: String(i + 1), region }));

/** The regions in order of their distance. */
const order = (from: Region | null, ...regions: string[]): string[] =>
  sortByLatency(placed(...regions), from, null).map((id) => regions[Number(id) - 1]!);

describe("The order of replicas", () => {
  test.each<[Region, string]>([
    ["wnam", "wnam enam weur"],
    ["enam", "enam wnam weur"],
    ["weur", "weur enam wnam"],
    ["sam", "enam wnam weur"],
    ["afr", "weur enam wnam"],
    ["me", "weur enam wnam"],
    ["apac-ne", "wnam enam weur"],
    ["apac-se", "weur wnam enam"],
    ["oc", "wnam enam weur"],
  ])("from %s, of wnam, enam and weur: %s", (from, expected) => {
    expect(order(from, "wnam", "enam", "weur").join(" ")).toBe(expected);
  });

  test.each(locationHints)("from %s begins with the replica in that region", (hint) => {
    expect(order(hint, ...locationHints)[0]).toBe(hint);
  });

  test("with equal distances begins with the leader, and then the lowest id", () => {
    const members = placed("weur", "weur", "weur", "enam");
    expect(sortByLatency(members, "weur", null)).toEqual(["1", "2", "3", "4"]);
    expect(sortByLatency(members, "weur", "3")).toEqual(["3", "1", "2", "4"]);
    expect(sortByLatency(members, "weur", "4"), "the leader is further away").toEqual([
      "1",
      "2",
      "3",
      "4",
    ]);
  });

  test("compares ids as numbers", () => {
    const members = ["10", "9", "2"].map((id) => ({ id, region: "weur" }));
    expect(sortByLatency(members, "weur", null)).toEqual(["2", "9", "10"]);
  });

  test("from an unknown region has equal distances", () => {
    expect(sortByLatency(placed("oc", "weur", "enam"), null, "2")).toEqual(["2", "1", "3"]);
  });

  test("has replicas without a region first", () => {
    expect(order("oc", "weur", "local", "oc")).toEqual(["local", "oc", "weur"]);
    expect(order("oc", "local", "local")).toEqual(["local", "local"]);
  });

  test("has the same distance in both directions", () => {
    for (const a of locationHints) {
      for (const b of locationHints) {
        // With different distances, `local` would come first in only one of these orders.
        const [there, back] = [order(a, b, "local"), order(b, a, "local")];
        expect(there[0] === "local").toBe(back[0] === "local");
      }
    }
  });
});
