/**
 * Recognises an export or backup of the namespace that it is restored into. Its revision then tells the
 * replicas which earlier writes the restored keys contain (kv/dedup/restored-data.ts).
 *
 * The name alone is not enough, because another store can have a namespace of the same name. So exports and
 * backups also have the time at which the registry has recorded the creation. That time is among the
 * `settings`.
 */
import { systemNamespace } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import { findEntry } from "../namespaces/registry/entries.ts";
import { Problem } from "../../base/problem.ts";
import { type Consistency, linearizable } from "../../base/consistency.ts";
import { toSeconds } from "../request/expiry.ts";
import type { NamespaceTarget } from "../target.ts";
import { describeExportHeader, type ExportHeader } from "./format.ts";
import type { Group } from "../../routing/group.ts";

interface Creation {
  readonly created?: number;
}

/** Describes the creation time of a namespace, if it is known. */
export const describeCreation = (createdMs: number | null | undefined): Creation =>
  typeof createdMs === "number" ? { created: toSeconds(createdMs) } : {};

/** Builds the first line of an export. */
export async function describeHeaderWithSource(
  revision: number,
  group: Group,
  { timeoutMs, consistency }: NamespaceTarget,
): Promise<object> {
  const header = describeExportHeader(group.namespace)(revision);
  // A read with less time would take a slow cold start for a failure, and wake the registry.
  const confirmedMs = consistency.type === "any" ? 0 : 0.85 * timeoutMs;
  const confirmed = confirmedMs === 0 ? null : await readCreation(group, confirmedMs, linearizable);
  const settings = confirmed ?? (await readCreationAnywhere(group, timeoutMs - confirmedMs));
  return settings.created === undefined ? header : { ...header, settings };
}

/**
 * Reads the creation time for an export or backup, which must not need a majority of the registry. An outdated time
 * matches no namespace, which is safe.
 */
export const readCreationAnywhere = async (group: Group, timeoutMs: number): Promise<Creation> =>
  (await readCreation(group, timeoutMs, { type: "any" })) ?? {};

/**
 * Returns the revision of an export or backup if it is one of this namespace; null otherwise.
 *
 * @throws Problem if the registry cannot tell. The restore would lose its source for good.
 */
export async function findSource(
  group: Group,
  { namespace, revision, settings }: Omit<ExportHeader, "type">,
  timeoutMs: number,
): Promise<number | null> {
  if (namespace !== group.namespace || revision < 0 || settings?.created === undefined) return null;
  const creation = await readCreation(group, timeoutMs, linearizable);
  if (creation === null) {
    const detail = `the registry must confirm that this data is from ${namespace}, and did not respond in time; try again; if it persists, check /v1/ns/${systemNamespace}/cluster`;
    throw new Problem("unavailable", detail);
  }
  const { created } = creation;
  return created === settings.created ? revision : null;
}

/** Returns null if the registry does not respond. */
async function readCreation(
  group: Group,
  timeoutMs: number,
  consistency: Consistency,
): Promise<Creation | null> {
  try {
    const entry = await findEntry(
      group.ofNamespace(systemNamespace),
      group.namespace,
      new Deadline(timeoutMs),
      consistency,
    );
    return describeCreation(entry?.createdMs);
  } catch (error) {
    if (error instanceof Problem) return null;
    throw error;
  }
}
