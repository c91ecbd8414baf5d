import { accountLimitIn, reportsSubrequestLimit } from "../../protocol/platform-errors.ts";
import { logError, logErrorOf } from "../../protocol/error-log.ts";
import { jurisdictionOf } from "../../protocol/limits.ts";
import type { RequestOutcome } from "../../protocol/problem.ts";
import { backupCleanupPath } from "../../protocol/replica-call.ts";
import { Problem } from "../../base/problem.ts";
import { deleteBackup, type Manifest, readCatalog } from "./catalog.ts";
import { cleanUpAfter, deleteAbandoned } from "./cleanup.ts";
import { callWriter, writePart } from "./jurisdiction.ts";
import { type BackupOrigin, type BackupStep, type WriteLimits, writeLimits } from "./writer.ts";
import type { Group } from "../../routing/group.ts";
import { hasOwnObjects } from "../../base/bindings.ts";

/** For what a backup writes in the first invocation, which may have several to make. */
const ownLimits: WriteLimits = { ...writeLimits, step: 32 * 1024 * 1024 };

/** A precaution: Cloudflare's limit of 32 Workers appears to count only nested calls (docs/reference/limits.md). */
const maxCalls = 29;

/** A backup that has failed, for example because a replica has restarted, begins again. */
const maxAttempts = 3;

/** The context of an event, with the entrypoint `Store` if the Worker exports it. */
export interface EventContext extends Pick<ExecutionContext, "waitUntil"> {
  readonly exports?: { readonly Store?: StoreFactory };
}

type StoreFactory = (options: { readonly props: object }) => Pick<Fetcher, "fetch">;

/**
 * Returns Cloudflare's message if an error shows a limit of an account that stops a group. With separate Workers, an
 * error can also quote the limit of one replica, although the others still work.
 */
export const stoppingLimitIn = (error: unknown, group: Group): string | null =>
  group.settings.remoteReplicas === null ? accountLimitIn(error) : group.accountLimit;

/** Does for a backup on request what no cron trigger may do: deletes abandoned backups now, and this one later (cleanup.ts). */
export async function planCleanup(group: Group, bucket: R2Bucket): Promise<void> {
  const { env, namespace } = group;
  const steps = [
    readCatalog(bucket, namespace).then((catalog) => deleteAbandoned(bucket, namespace, catalog)),
    ...(hasOwnObjects(env)
      ? [callWriter(group, { path: backupCleanupPath }).then((response) => response.text())]
      : []),
  ];
  await Promise.all(steps.map((step) => step.catch(logErrorOf("the cleanup of a backup"))));
}

/**
 * Makes the backups of one event: a request or a cron trigger. The rest of a large one is written by other
 * invocations of the Worker, each with its own limits of processor time and requests to replicas.
 *
 * The event calls them one after the other, and does not return between them: the state is in the memory of
 * a replica, which is evicted soon after the last event that uses it.
 */
export class BackupRunner {
  readonly #context: EventContext;
  readonly #endMs: number;
  readonly #limits: WriteLimits;
  #calls = 0;

  /** @param endMs the time at which no more may begin, in ms since 1970. */
  constructor(context: EventContext, endMs = Number.POSITIVE_INFINITY, limits = ownLimits) {
    this.#context = context;
    this.#endMs = endMs;
    this.#limits = limits;
  }

  /** @throws Error if the event must end soon. */
  checkTime(): void {
    if (Date.now() < this.#endMs) return;
    throw new Error("the event has no time left; the next one continues with this namespace");
  }

  /** Writes the first part of a backup. */
  begin(group: Group, bucket: R2Bucket, origin: BackupOrigin): Promise<BackupStep> {
    return writePart(group, bucket, { origin }, this.#limits);
  }

  async run(group: Group, bucket: R2Bucket, origin: BackupOrigin): Promise<Manifest> {
    /** The failure of an attempt that may have completed its backup. */
    let unknown: Problem | null = null;
    for (let attempt = 1; ; attempt++) {
      try {
        let step = await this.begin(group, bucket, origin);
        while (step.type === "incomplete") {
          // The files stay if the time runs out: they make the next event try this namespace last.
          this.checkTime();
          const { id } = step;
          step = await this.#continue(group, bucket, id).catch(async (error: unknown) => {
            await cleanUpAfter(error, () => deleteBackup(bucket, group.namespace, id));
            throw error;
          });
        }
        return step.manifest;
      } catch (error) {
        if (error instanceof Problem && error.outcome === "unknown") unknown ??= error;
        const isMissing = error instanceof Problem && error.code === "namespace_not_found";
        const isAtLimit = reportsSubrequestLimit(error) || stoppingLimitIn(error, group) !== null;
        if (isMissing || isAtLimit || attempt === maxAttempts) throw unknown ?? error;
        logError("an attempt of a backup", error);
        this.checkTime();
        // Ids have whole seconds, and another backup may have the present one.
        await new Promise((resolve) => setTimeout(resolve, 1000));
      }
    }
  }

  /** Writes the next part of a backup, in another invocation if possible. */
  async #continue(group: Group, bucket: R2Bucket, id: string): Promise<BackupStep> {
    const store = this.#context.exports?.Store;
    const isElsewhere = jurisdictionOf(group.namespace) !== null;
    if (isElsewhere || store === undefined || this.#calls === maxCalls) {
      return writePart(group, bucket, { id }, this.#limits);
    }
    this.#calls++;
    const url = `http://quorumkv/v1/ns/${group.namespace}/backups/${id}`;
    const response = await store({ props: { can: ["admin"] } }).fetch(url, { method: "POST" });
    const body: unknown = await response.json();
    if (response.status === 201) return { type: "complete", manifest: body as Manifest };
    if (response.status === 202) {
      return { type: "incomplete", ...(body as { readonly id: string; readonly count: number }) };
    }
    const { detail = `status ${response.status}`, outcome = "unknown" } = body as {
      readonly detail?: string;
      readonly outcome?: RequestOutcome;
    };
    throw new Problem("unavailable", detail, { outcome });
  }
}
