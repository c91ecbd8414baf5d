import { expect, test } from "vitest";
import { type RaftConfig, checkConfig } from "../../src/raft/config.ts";
import { testConfig } from "../support/raft/test-config.ts";

test("[P8] accepts a usable configuration", () => {
  expect(() => checkConfig(testConfig("n1"))).not.toThrow();
  expect(() => checkConfig(testConfig("n1", { logCacheBytes: 0 }))).not.toThrow();
});

test.each<[string, Partial<RaftConfig>]>([
  ["heartbeatMs must be at least 1", { heartbeatMs: 0 }],
  ["heartbeatMs must be at least 1", { heartbeatMs: NaN }],
  ["electionMinMs must be at least twice heartbeatMs", { electionMinMs: 19 }],
  ["electionMaxMs must be above electionMinMs", { electionMaxMs: 100 }],
  ["peerTimeoutMs must be at least electionMaxMs", { peerTimeoutMs: 199 }],
  ["contactTimeoutMs must be at least 1", { contactTimeoutMs: 0 }],
  ["quiesceAfterMs must be at least 0", { quiesceAfterMs: -1 }],
  ["maxMessageBytes must be at least 1", { maxMessageBytes: 0 }],
  ["maxInflightMessages must be at least 1", { maxInflightMessages: 0 }],
  ["maxInflightBytes must be at least 1", { maxInflightBytes: 0 }],
  ["maxUncommittedBytes must be at least 1", { maxUncommittedBytes: 0 }],
  ["maxApplyBytes must be at least 1", { maxApplyBytes: NaN }],
  ["the seed must be an integer", { seed: 0.5 }],
])("[P8] rejects a configuration: %s", (what, settings) => {
  expect(() => checkConfig(testConfig("n1", settings))).toThrow(what);
});
