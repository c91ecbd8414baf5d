import type { VNode } from "preact";
import { formatCount } from "../../model/format.ts";
import type { Sample } from "../../model/metrics.ts";
import { type CacheAdvice, type CacheUsage, cacheUsageOf } from "../../model/usage.ts";
import { Facts } from "../../parts/facts.tsx";

interface CacheProps {
  /** The counters since the replicas last restarted. */
  readonly totals: readonly Sample[];
  /** Their increase while this page has been open. */
  readonly live: readonly Sample[];
}

const advice: Record<CacheAdvice, VNode> = {
  cache: (
    <>
      Most requests are uncached reads. If their results may be a few seconds old, as for flags and
      routes, read through <code>kv.cached("5s")</code>.
    </>
  ),
  misses: (
    <>
      Most cached reads miss. Raise their staleness bound, read many small keys as a few lists, or
      move keys that change often to another namespace.
    </>
  ),
};

/** Rounds down, so that 100 % means no miss. */
const formatHitRate = ({ hits, cachedReads }: CacheUsage): string | null =>
  cachedReads === 0
    ? null
    : `${Math.floor((1000 * hits) / cachedReads) / 10} % of ${formatCount(cachedReads, "cached read")}`;

/** Shows the hit rate of the edge cache, unless the namespace neither uses it nor would gain from it. */
export function Cache({ totals, live }: CacheProps): VNode | null {
  const usage = cacheUsageOf(totals);
  if (usage.cachedReads === 0 && usage.advice === null) return null;
  return (
    <section class="panel" aria-labelledby="cache-title">
      <h2 id="cache-title">Edge cache</h2>
      <Facts
        facts={[
          ["Hit rate, live", formatHitRate(cacheUsageOf(live))],
          ["Hit rate since the last restart", formatHitRate(usage) ?? "no cached reads"],
        ]}
      />
      {usage.advice === null ? null : (
        <p>
          {advice[usage.advice]} A long-running process can keep a local copy with{" "}
          <code>quorumkv/mirror</code> instead. See "Cache reads" in the manual.
        </p>
      )}
    </section>
  );
}
