import { type RaftConfig, defaultSizes } from "../../../src/raft/config.ts";

/** Round timeouts, and sizes that no test reaches unless it sets them. */
export function testConfig(id: string, settings: Partial<RaftConfig> = {}): RaftConfig {
  return {
    id,
    seed: Number(id.replace(/\D/g, "")),
    heartbeatMs: 10,
    electionMinMs: 100,
    electionMaxMs: 200,
    contactTimeoutMs: 10,
    peerTimeoutMs: 1000,
    quiesceAfterMs: 0,
    leaderPreferences: new Map(),
    ...defaultSizes,
    // All followers get each entry at once.
    maxDeferredEntries: 1,
    ...settings,
  };
}
