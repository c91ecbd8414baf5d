import { describe, expect, test } from "vitest";
import { parseSettings } from "../../src/protocol/settings.ts";

const vars = {
  REPLICAS: "3",
  REGIONS: "wnam,enam,weur",
  HEARTBEAT_MS: "500",
  ELECTION_MIN_MS: "2000",
  ELECTION_MAX_MS: "4000",
};
const secret = "0123456789abcdef";
const other = "fedcba9876543210";
const urls = { 1: "https://one.example", 2: "https://two.example", 3: "http://127.0.0.1:80/a/b" };
const text = JSON.stringify(urls);

test("Without variables the settings have defaults", () => {
  expect(parseSettings({})).toEqual(parseSettings(vars));
});

describe("REGIONS", () => {
  const regionsOf = (more: object): readonly string[] =>
    parseSettings({ ...vars, ...more }).members.map(({ region }) => region);

  test("is a list for replicas 1, 2, 3 … in turn", () => {
    expect(regionsOf({ REGIONS: "oc, weur" })).toEqual(["oc", "weur", "oc"]);
  });

  test("can be auto, which leaves the choice to edges unless other variables decide", () => {
    const isAutomatic = (more: object): boolean =>
      parseSettings({ ...vars, REGIONS: "auto", ...more }).isPlacementAutomatic;
    expect(isAutomatic({})).toBe(true);
    expect(isAutomatic({ LEADER_REGIONS: "" })).toBe(true);
    expect(isAutomatic({ LEADER_REGIONS: "weur" })).toBe(false);
    expect(isAutomatic({ REPLICA_SECRET: secret })).toBe(false);
    expect(isAutomatic({ REGIONS: vars.REGIONS })).toBe(false);
    expect(regionsOf({ REGIONS: "auto", REPLICA_SECRET: secret })).toEqual(regionsOf({}));
  });

  test("is refused with the valid values", () => {
    expect(() => regionsOf({ REGIONS: "auto,weur" })).toThrow(
      /^REGIONS has "auto"; .*wnam, .*local; REGIONS = "auto" chooses them$/,
    );
  });
});

describe("HEARTBEAT_MS", () => {
  const timers = { ELECTION_MIN_MS: "120000", ELECTION_MAX_MS: "240000" };

  test.each([
    ["7999", 7999],
    ["8000", 8000],
    ["10000", 8000],
    ["60000", 8000],
  ])("%s is accepted, and leaves no replica idle until its eviction", (HEARTBEAT_MS, ms) => {
    expect(parseSettings({ ...timers, HEARTBEAT_MS }).heartbeatMs).toBe(ms);
  });

  test("sets the minimum of the timeouts also if it is longer than the heartbeat interval", () => {
    const long = { ...timers, HEARTBEAT_MS: "60000" };
    expect(parseSettings(long).contactTimeoutMs).toBe(60_000);
    expect(() => parseSettings({ ...long, ELECTION_MIN_MS: "119999" })).toThrow(/from 120000/);
  });
});

describe("SHARE_CALLS", () => {
  test("is on by default", () => {
    expect(parseSettings(vars).isBatchingEnabled).toBe(true);
    expect(parseSettings({ ...vars, SHARE_CALLS: "off" }).isBatchingEnabled).toBe(false);
    expect(() => parseSettings({ ...vars, SHARE_CALLS: "no" })).toThrow(
      'SHARE_CALLS must be on or off, not "no"',
    );
  });
});

describe("LOG_BYTES", () => {
  test("is 8 MiB by default", () => {
    expect(parseSettings(vars).maxLogBytes).toBe(8 * 1024 * 1024);
    expect(parseSettings({ ...vars, LOG_BYTES: "4096" }).maxLogBytes).toBe(4096);
  });

  test.each(["4095", "1073741825", "", "many", "5000.5"])("cannot be %j", (bytes) => {
    expect(() => parseSettings({ ...vars, LOG_BYTES: bytes })).toThrow(
      "LOG_BYTES must be a whole number from 4096 to 1073741824",
    );
  });
});

describe("IDEMPOTENCY_WINDOW", () => {
  test("is 24 hours by default", () => {
    expect(parseSettings(vars).idempotencyWindowMs).toBe(86_400_000);
    expect(parseSettings({ ...vars, IDEMPOTENCY_WINDOW: "1m" }).idempotencyWindowMs).toBe(60_000);
  });

  test.each(["59s", "25h", "", "none"])("cannot be %j", (time) => {
    expect(() => parseSettings({ ...vars, IDEMPOTENCY_WINDOW: time })).toThrow(
      "IDEMPOTENCY_WINDOW must be a time from 1m to 24h",
    );
  });
});

describe("STORAGE_BYTES", () => {
  test("is 8 GB by default", () => {
    expect(parseSettings(vars).maxStorageBytes).toBe(8_000_000_000);
    expect(parseSettings({ ...vars, STORAGE_BYTES: "1000000" }).maxStorageBytes).toBe(1_000_000);
  });

  test.each(["999999", "9000000001", "", "8GB"])("cannot be %j", (bytes) => {
    expect(() => parseSettings({ ...vars, STORAGE_BYTES: bytes })).toThrow(
      "STORAGE_BYTES must be a whole number from 1000000 to 9000000000",
    );
  });
});

describe("SLEEP_AFTER_MS", () => {
  test("is 1 s by default and can be 0", () => {
    expect(parseSettings(vars).quiesceAfterMs).toBe(1000);
    expect(parseSettings({ ...vars, SLEEP_AFTER_MS: "0" }).quiesceAfterMs).toBe(0);
    expect(parseSettings({ ...vars, SLEEP_AFTER_MS: "3600000" }).quiesceAfterMs).toBe(3_600_000);
  });

  test.each(["-1", "3600001", "", "soon", "0.5"])("cannot be %j", (ms) => {
    expect(() => parseSettings({ ...vars, SLEEP_AFTER_MS: ms })).toThrow(
      "SLEEP_AFTER_MS must be a whole number from 0 to 3600000",
    );
  });
});

describe("LEADER_REGIONS", () => {
  test.each([undefined, "", " "])("has no regions if it is %j", (regions) => {
    const given = regions === undefined ? {} : { LEADER_REGIONS: regions };
    expect(parseSettings({ ...vars, ...given }).preferredLeaderRegions).toEqual([]);
  });

  test("is a list of known regions", () => {
    const regionsOf = (LEADER_REGIONS: string): readonly string[] =>
      parseSettings({ ...vars, LEADER_REGIONS }).preferredLeaderRegions;
    expect(regionsOf("weur, enam")).toEqual(["weur", "enam"]);
    expect(() => regionsOf("weur,")).toThrow('LEADER_REGIONS has ""');
  });
});

describe("REPLICA_URLS and REPLICA_SECRET", () => {
  test("are off by default", () => {
    expect(parseSettings(vars)).toMatchObject({ remoteReplicas: null, gatewaySecrets: null });
  });

  test("set the URLs and the secret", () => {
    const settings = parseSettings({ ...vars, REPLICA_URLS: text, REPLICA_SECRET: secret });
    expect(settings.gatewaySecrets).toEqual([secret]);
    expect(settings.remoteReplicas?.secrets).toEqual([secret]);
    expect(Object.fromEntries(settings.remoteReplicas!.urls)).toEqual({
      ...urls,
      3: "http://127.0.0.1/a/b",
    });
  });

  test("can name more replicas than REPLICAS, because older groups may have more", () => {
    const more = JSON.stringify({ ...urls, 5: "https://five.example/" });
    const settings = parseSettings({ ...vars, REPLICA_URLS: more, REPLICA_SECRET: secret });
    expect(settings.remoteReplicas!.urls.get("5")).toBe("https://five.example");
  });

  test("can open the gateway without URLs of other Workers", () => {
    const settings = parseSettings({ ...vars, REPLICA_SECRET: secret });
    expect(settings).toMatchObject({ remoteReplicas: null, gatewaySecrets: [secret] });
  });

  test.each([
    ["a new secret and the previous one", `${secret}, ${other}`, [secret, other]],
    ["a secret with a comma", `${secret},x`, [`${secret},x`]],
  ])("can have %s", (_, given, secrets) => {
    const settings = parseSettings({ ...vars, REPLICA_SECRET: given });
    expect(settings.gatewaySecrets).toEqual(secrets);
  });

  test.each([
    ["a short secret", "0123456789abcde", "at least 16 characters"],
    ["an empty secret", "", "at least 16 characters"],
    ["a secret that is invalid in a header", `${secret}\n`, "ASCII"],
  ])("cannot have %s", (_, short, message) => {
    expect(() => parseSettings({ ...vars, REPLICA_SECRET: short })).toThrow(message);
  });

  test("cannot have URLs without a secret", () => {
    const withoutSecret = { ...vars, REPLICA_URLS: text };
    expect(() => parseSettings(withoutSecret)).toThrow("REPLICA_URLS needs a REPLICA_SECRET");
  });

  test.each([
    ["text that is not JSON", "https://one.example", "must be a JSON object like"],
    ["a list", JSON.stringify(Object.values(urls)), "must be a JSON object like"],
    ["a missing replica", '{"1":"https://one.example"}', "it has no 2"],
    ["an invalid URL", JSON.stringify({ ...urls, 2: "two" }), '"two" for replica 2'],
    ["a number", JSON.stringify({ ...urls, 2: 8080 }), "8080 for replica 2"],
    ["another scheme", JSON.stringify({ ...urls, 3: "ws://three" }), "an http or https URL"],
    ["a query", JSON.stringify({ ...urls, 3: "http://three?x" }), "an http or https URL"],
  ])("cannot have %s", (_, wrong, message) => {
    const settings = { ...vars, REPLICA_URLS: wrong, REPLICA_SECRET: secret };
    expect(() => parseSettings(settings)).toThrow(message);
  });

  test("do not show a password in an error, which clients without a token can read", () => {
    const url = "https://ann:hunter2@three.example";
    for (const wrong of [JSON.stringify({ ...urls, 3: url }), `{"3":"${url}"`]) {
      const settings = { ...vars, REPLICA_URLS: wrong, REPLICA_SECRET: secret };
      expect(() => parseSettings(settings)).toThrow("https://…@three.example");
    }
  });

  test.each([
    "https://:hunter2@three.example",
    "ann:hunter2@three.example",
    "https://ann:hunter2/x@three.example",
    "https://three.example?token=hunter2",
  ])("cannot have %s, and the error hides its secret", (url) => {
    const REPLICA_URLS = JSON.stringify({ ...urls, 3: url });
    const settings = { ...vars, REPLICA_URLS, REPLICA_SECRET: secret };
    expect(() => parseSettings(settings)).toThrow(/^(?!.*hunter2)REPLICA_URLS has /);
  });
});
