import { batcherMutants } from "./batcher-mutants.ts";
import { cacheMutants } from "./cache-mutants.ts";
import { cleanupMutants } from "./cleanup-mutants.ts";
import { clientFloorMutants } from "./client-floor-mutants.ts";
import { checksumMutants } from "./checksum-mutants.ts";
import { compactionMutants } from "./compaction-mutants.ts";
import { checkMutants } from "./check-mutants.ts";
import { newTenantMutants } from "./new-tenant-mutants.ts";
import { quarantineMutants } from "./quarantine-mutants.ts";
import { creationMutants } from "./creation-mutants.ts";
import { degradedMutants } from "./degraded-mutants.ts";
import { deploymentMutants } from "./deployment-mutants.ts";
import { failoverMutants } from "./failover-mutants.ts";
import { floorMutants } from "./floor-mutants.ts";
import { idempotencyMutants } from "./idempotency-mutants.ts";
import { loadMutants } from "./load-mutants.ts";
import { lazyExpiryPlatformMutants } from "./lazy-expiry-mutants.ts";
import { lockQueueMutants } from "./lock-queue-mutants.ts";
import { opinionMutants } from "./opinion-mutants.ts";
import { outcomeMutants } from "./outcome-mutants.ts";
import { placementMutants } from "./placement-mutants.ts";
import { type PlatformMutant, platformMutants } from "./platform-mutants.ts";
import { restoreMutants, revocationMutants } from "./promise-mutants.ts";
import { rareMutants } from "./rare-mutants.ts";
import { recoveryMutants } from "./recovery-mutants.ts";
import { safetyMutants } from "./safety-mutants.ts";
import { salvageMutants } from "./salvage-mutants.ts";
import { slowLinkMutants } from "./slow-link-mutants.ts";
import { snapshotMutants } from "./snapshot-mutants.ts";
import { takeoverMutants } from "./takeover-mutants.ts";

/** The mutants that a named test must catch. tested-mutants.test.ts runs them. */
export const testedMutants: readonly PlatformMutant[] = [
  ...platformMutants,
  ...recoveryMutants,
  ...checksumMutants,
  ...cleanupMutants,
  ...compactionMutants,
  ...snapshotMutants,
  ...lazyExpiryPlatformMutants,
  ...cacheMutants,
  ...revocationMutants,
  ...restoreMutants,
  ...rareMutants,
  ...opinionMutants,
  ...outcomeMutants,
  ...clientFloorMutants,
  ...lockQueueMutants,
  ...batcherMutants,
  ...loadMutants,
  ...failoverMutants,
  ...degradedMutants,
  ...takeoverMutants,
  ...creationMutants,
  ...checkMutants,
  ...newTenantMutants,
  ...quarantineMutants,
  ...salvageMutants,
  ...placementMutants,
  ...idempotencyMutants,
  ...deploymentMutants,
  ...floorMutants,
  ...slowLinkMutants,
  ...safetyMutants,
];
