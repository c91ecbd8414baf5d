import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { peerVersions } from "../../../src/protocol/peer.ts";
import type { RaftConfig } from "../../../src/raft/config.ts";
import { Driver, type DriverPorts } from "../../../src/replica/driver.ts";
import type { PeerTransport } from "../../../src/replica/ports.ts";
import { type DriverLimits, defaultConsistencyCheck } from "../../../src/replica/settings.ts";
import { logLimits } from "../../../src/replica/storage/log-compaction.ts";
import { testConfig } from "../raft/test-config.ts";

type Required = Pick<DriverPorts, "storage" | "clock" | "abort">;

/** The surroundings of a driver that a test does not change. */
export interface DriverHost extends Required, Partial<Omit<DriverPorts, "peers" | keyof Required>> {
  readonly config?: Partial<RaftConfig>;
  readonly limits?: Partial<DriverLimits>;
  /** Without them, no other replica responds. */
  readonly peers?: Partial<PeerTransport>;
}

/** Starts a driver. Each write is an entry of its own, and is stored at once. */
export function startDriver({ config, limits, peers, ...ports }: DriverHost): Driver {
  const timers = { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300, peerTimeoutMs: 3000 };
  return new Driver(
    { ...testConfig("1"), ...timers, ...config },
    {
      log: logLimits(2 ** 23),
      dedupWindow: dedupWindowSize,
      ...defaultConsistencyCheck,
      maxInFlightEntries: 100,
      earlyCommitPauseMs: 0,
      maxStorageBytes: Number.MAX_SAFE_INTEGER,
      ...limits,
    },
    {
      peers: {
        send: () => {},
        greet: () => Promise.resolve(null),
        readIndex: () => Promise.resolve(null),
        versionOf: () => peerVersions.at(-1)!,
        clockOffsetOf: () => null,
        forgetClocks: () => {},
        ...peers,
      },
      alarm: { schedule: () => {} },
      isWatched: () => false,
      onRemoved: () => {},
      onStorageNearlyFull: () => {},
      onSnapshotTooLarge: () => {},
      onDivergence: () => {},
      ...ports,
    },
  );
}
