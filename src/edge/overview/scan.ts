/** Examines the namespaces of the store page by page. A page stays within the subrequests and the time of one request. */
import { type KeyRange, nextKey } from "../../kv/key-range.ts";
import { systemNamespace } from "../../protocol/limits.ts";
import type { NamespaceStatus } from "../../protocol/store-status.ts";
import type { RegistryAccess } from "../access/group-access.ts";
import type { CoveredRange } from "../backups/coverage.ts";
import { Deadline } from "../../base/deadline.ts";
import { bucketsOf } from "../env.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { statusTimeoutMs } from "../../base/statuses.ts";
import { backupCoverageKey, entryKeyOf } from "../../base/registry-keys.ts";
import { recheckAlone } from "../metrics/recheck.ts";
import { listEntries, listGroups } from "../namespaces/registry/list.ts";
import { readNote, type StoredNote } from "../namespaces/registry/requests.ts";
import { Problem } from "../../base/problem.ts";
import { type Consistency, linearizable } from "../../base/consistency.ts";
import { type Examination, examineNamespace } from "./examine.ts";

/** With seven replicas, a count and a list of the bucket, a page stays below the 1,000 subrequests of the Free plan. */
export const maxPageNamespaces = 100;

/**
 * Namespaces that are examined at the same time. With separate Workers, and perhaps without them, only six calls run at once,
 * and the others wait while their timeout passes.
 */
const concurrency = { ownObjects: 20, separateWorkers: 5 } as const;

export interface PageOptions {
  readonly range: KeyRange;
  readonly limit: number;
  readonly countsKeys: boolean;
  readonly includesRegistry: boolean;
  /** True to include the groups of deleted namespaces, and removed replicas. */
  readonly includesDeleted?: boolean;
  /** If present, failed namespaces are examined again until then. */
  readonly lastRecheck?: Deadline;
}

export interface ScannedPage {
  readonly namespaces: readonly NamespaceStatus[];
  /** Null unless it was asked for, the client may see it, and it exists. */
  readonly registry: NamespaceStatus | null;
  /** The registry keys of the remaining namespaces; null after the last one. */
  readonly rest: KeyRange | null;
}

/** The part of a scan that one request does. */
export class StoreScan {
  readonly #env: EdgeBindings;
  readonly #access: RegistryAccess;
  readonly #timeoutMs: number;
  /** No examination begins after this. One that has begun gets its full time, or a slow replica would count as down. */
  readonly #lastStart: Deadline;
  /** False once a read of the registry had to do without its leader. */
  isListConfirmed = true;

  constructor(env: EdgeBindings, access: RegistryAccess, timeoutMs: number) {
    this.#env = env;
    this.#access = access;
    this.#timeoutMs = timeoutMs;
    this.#lastStart = new Deadline(timeoutMs / 2);
  }

  /** Returns fewer than `limit` namespaces if replicas are slow or hang, but always at least one of those that remain. */
  async page({
    range,
    limit,
    countsKeys,
    includesRegistry,
    includesDeleted = false,
    lastRecheck,
  }: PageOptions): Promise<ScannedPage> {
    const { registry, visible, isRegistryVisible } = this.#access;
    const [{ entries, rest }, coverage] = await Promise.all([
      this.#read((deadline, consistency) =>
        (includesDeleted ? listGroups : listEntries)(
          registry,
          visible,
          range,
          Math.min(limit, maxPageNamespaces),
          deadline,
          consistency,
        ),
      ),
      bucketsOf(this.#env).length === 0 ? null : this.readNote<CoveredRange[]>(backupCoverageKey),
    ]);
    const examination = {
      env: this.#env,
      registry,
      countsKeys,
      includesDeleted,
      covered: coverage?.value ?? [],
    };
    const namespaces: NamespaceStatus[] = [];
    /** The namespaces whose calls may time out in that queue, with their timeouts. The calls of the first one do not wait. */
    const late = new Map<number, Deadline>();
    const waiting = entries.entries();
    const examineNext = async (): Promise<void> => {
      for (const [i, entry] of waiting) {
        const timeout = new Deadline(statusTimeoutMs);
        if (i > 0) late.set(i, timeout);
        namespaces[i] = await examineNamespace(entry, examination);
        // The queue keeps its order, so the calls of the earlier namespaces have left too.
        for (const [earlier, { leftMs }] of timeout.isOver ? [] : late)
          if (earlier === i || (earlier < i && leftMs > statusTimeoutMs / 2)) late.delete(earlier);
        if (this.#lastStart.isOver) return;
      }
    };
    const length =
      concurrency[registry.settings.remoteReplicas === null ? "ownObjects" : "separateWorkers"];
    // The calls of the registry leave first, so that they cannot time out behind those of the namespaces.
    const [ofRegistry] = await Promise.all([
      includesRegistry && isRegistryVisible ? examineRegistry(examination) : null,
      Promise.all(Array.from({ length }, examineNext)),
    ]);
    // A summary cannot save its position without the registry's leader, so each scrape would end at the same namespace.
    if (lastRecheck && !this.isListConfirmed) late.clear();
    const examine = (i: number): Promise<NamespaceStatus> => {
      late.delete(i);
      return examineNamespace(entries[i]!, examination);
    };
    const page = untilDoubtful(
      lastRecheck ? await recheckAlone(namespaces, hasFailed, examine, lastRecheck) : namespaces,
      late,
    );
    const isCut = page.length < entries.length;
    return {
      namespaces: page,
      registry: ofRegistry,
      rest: isCut ? { ...range, from: nextKey(entryKeyOf(page.at(-1)!.name)) } : rest,
    };
  }

  readNote<Value>(key: string): Promise<StoredNote<Value> | null> {
    return this.#read((deadline, consistency) =>
      readNote<Value>(this.#access.registry, key, deadline, consistency),
    );
  }

  /** Reads the registry. The status matters most in an outage, so any replica will do if there is no leader. */
  async #read<Result>(
    read: (deadline: Deadline, consistency: Consistency) => Promise<Result>,
  ): Promise<Result> {
    const timeoutMs = this.#timeoutMs / 2;
    if (this.isListConfirmed) {
      try {
        return await read(new Deadline(timeoutMs), linearizable);
      } catch (error) {
        if (!(error instanceof Problem) || error.code !== "unavailable") throw error;
        this.isListConfirmed = false;
      }
    }
    return read(new Deadline(timeoutMs), { type: "any" });
  }
}

/** True for the findings that a late response or an election can cause. */
const hasFailed = ({ attention }: NamespaceStatus): boolean =>
  attention.some(({ reason }) =>
    ["no_majority", "no_leader", "unknown", "missing_copy"].includes(reason),
  );

/** Ends a page before the first late namespace with a silent region that no other result confirms. The next page begins with it. */
function untilDoubtful(
  namespaces: readonly NamespaceStatus[],
  late: ReadonlyMap<number, unknown>,
): readonly NamespaceStatus[] {
  const silentRegions = ({ replicas }: NamespaceStatus): string[] =>
    replicas.length === 0
      ? ["all"]
      : replicas.filter((each) => !each.reachable).map(({ region }) => region);
  const confirmed = new Set(namespaces.filter((_, i) => !late.has(i)).flatMap(silentRegions));
  const end = namespaces.findIndex((each) =>
    silentRegions(each).some((region) => !confirmed.has(region)),
  );
  return end === -1 ? namespaces : namespaces.slice(0, end);
}

async function examineRegistry(examination: Examination): Promise<NamespaceStatus | null> {
  const entry = { namespace: systemNamespace, createdMs: null };
  const status = await examineNamespace(entry, { ...examination, countsKeys: false });
  // The first namespace creates the registry.
  return status.attention[0]?.reason === "not_found" ? null : status;
}
