/**
 * The figures of the simulation behind the manual, with their names in JSON. See
 * docs/internals/benchmarks.md#assumptions. A median is a range, since it depends on the region of the client.
 */
export const assumed = {
  max_creation_ms: 1500,
  cold_start_ms: 200,
  median_ms: { put: [46, 213], linearizable: [25, 194] },
  round_trip_jitter_percent: 10,
} as const;
