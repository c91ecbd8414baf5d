import * as z from "zod/mini";
import { jurisdictionOf, systemNamespace } from "../../protocol/limits.ts";
import { anyRegion } from "../../protocol/settings.ts";
import { Deadline } from "../../base/deadline.ts";
import { Problem } from "../../base/problem.ts";
import { type MemberWithStatus, statusTimeoutMs, votersOrThrow } from "../../base/statuses.ts";
import type { RetryFields } from "../../base/draft.ts";
import { toSeconds } from "../request/expiry.ts";
import { ensureNamespace, keepHistory, readHistory } from "./ensure.ts";
import { listAllEntries } from "./registry/list.ts";
import { updateEntry } from "./registry/entries.ts";
import { namespaceSchema, parseSettings } from "./settings.ts";
import type { Group } from "../../routing/group.ts";

const { regions, replicas, history } = namespaceSchema.shape;

/** The settings of a namespace in a backup, with the fields of `PUT /v1/ns/{ns}`. */
export const savedSettingsSchema = z.object({
  regions,
  replicas,
  history,
  /** Left out if it is the name of the namespace. */
  title: z.optional(z.string()),
  /** The creation of the namespace, as Unix time in seconds. It identifies the namespace, and is not restored: see export/source.ts. */
  created: z.optional(z.number()),
});

export type SavedSettings = Readonly<z.infer<typeof savedSettingsSchema>>;

/** Returns the settings for a backup. */
export function saveSettings(
  group: Group,
  members: readonly MemberWithStatus[],
  keepMs: number | null,
  title: string = group.namespace,
): SavedSettings {
  return {
    ...saveMembers(group, members),
    history: keepMs === null ? null : toSeconds(keepMs),
    ...(title === group.namespace ? {} : { title }),
  };
}

/** Leaves out what nobody has chosen: a new namespace then has the members of the store's settings. */
function saveMembers(
  group: Group,
  members: readonly MemberWithStatus[],
): Pick<SavedSettings, "regions" | "replicas"> {
  const voters = votersOrThrow(members);
  const wasRebuilt = members.some(({ status }) => status?.type === "status" && status.epoch > 1);
  // The lost replicas may not be replaced yet.
  if (wasRebuilt && voters.length < group.initialMembers.length) return {};
  const found = z.safeParse(z.pick(savedSettingsSchema, { regions: true, replicas: true }), {
    replicas: voters.length,
    ...(voters.some(({ region }) => region === anyRegion)
      ? {}
      : { regions: voters.map(({ region }) => region) }),
  });
  // Their number is even while members are being changed.
  return found.data ?? {};
}

/**
 * Prepares a namespace for the keys of a backup: creates it with the saved settings if it is missing, and
 * otherwise only lengthens its history. A shorter one would lose values, such as those that are about to be
 * replaced.
 *
 * @param source the namespace of the backup.
 * @param timeoutMs the time for each step.
 * @param retry the fields of a step of the restore's request.
 * @throws Problem if that is impossible in time. No key has changed.
 */
export async function restoreSettings(
  group: Group,
  source: string,
  saved: SavedSettings,
  timeoutMs: number,
  retry: RetryFields,
): Promise<void> {
  if (Object.keys(saved).join() === "created") return;
  const { namespace } = group;
  // Regions that count as chosen would cost each new isolate a further call.
  const isDefault =
    saved.regions?.join() === group.initialMembers.map(({ region }) => region).join();
  const isUnchosen = isDefault || jurisdictionOf(namespace) !== null;
  const wanted = parseSettings(namespace, { ...saved, ...(isUnchosen && { regions: undefined }) });
  const step = (): Deadline => new Deadline(timeoutMs);
  try {
    const members = await group.members(Math.min(statusTimeoutMs, timeoutMs), {
      needed: "creation",
    });
    const existence = group.existenceIn(members);
    const keepMs = wanted.keepMs ?? undefined;
    if (existence === "exists") {
      if (keepMs === undefined || keepMs <= ((await readHistory(group, step())) ?? 0)) return;
      // The registry may be lost, too.
      return await keepHistory(group, keepMs, step(), retry);
    }
    // A namespace that was saved without a history must not get the default one.
    const initial = { keepMs: group.settings.defaultHistoryMs === null ? keepMs : wanted.keepMs };
    // The group of a deleted namespace keeps its members.
    await ensureNamespace(
      group,
      existence === "missing" ? { ...wanted, ...initial } : initial,
      step(),
      retry,
    );
    const { title } = saved;
    if (title === undefined || source !== namespace) return;
    const registry = group.ofNamespace(systemNamespace);
    const entries = await listAllEntries(registry, null, timeoutMs);
    // Wrangler finds a namespace by its title, so two must not have the same.
    if (!entries.some((each) => each.title === title)) {
      await updateEntry(registry, namespace, { title }, step());
    }
  } catch (error) {
    if (!(error instanceof Problem) || error.outcome === "not_applied") throw error;
    // An unknown outcome would be taken for that of the keys. The effects of the request record the settings.
    const detail = `the settings of ${namespace} could not be restored in time; try again`;
    throw new Problem("unavailable", detail);
  }
}
