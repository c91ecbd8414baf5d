/**
 * The summary of the store for a scrape without names.
 *
 * One request cannot call the replicas of thousands of namespaces. So each scrape examines one page, and continues the
 * pass over all namespaces that earlier scrapes have begun. A note in the registry has the position and the tallies. A
 * store that fits into one page needs no note. Nothing runs between scrapes, so a store without them pays nothing.
 */
import { nextKey } from "../../kv/key-range.ts";
import type { NamespaceSet } from "../../protocol/namespace-set.ts";
import type { NamespaceStatus } from "../../protocol/store-status.ts";
import type { RegistryAccess } from "../access/group-access.ts";
import { Deadline } from "../../base/deadline.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { entryKeyOf, summaryKeyOf } from "../../base/registry-keys.ts";
import { entryRange } from "../namespaces/registry/entries.ts";
import { saveNote } from "../namespaces/registry/requests.ts";
import { Problem } from "../../base/problem.ts";
import { maxPageNamespaces, StoreScan } from "./scan.ts";
import { addToTally, combineTallies, emptyTally, type Tally } from "./tally.ts";

interface Passes {
  /** The last pass that has reached the end. */
  readonly complete: Tally | null;
  /** The pass in progress, with the last namespace that it has examined. */
  readonly partial: (Tally & { readonly position: string }) | null;
}

export interface StoreSummary {
  readonly tally: Tally;
  /** False if the tally may lack namespaces. */
  readonly isComplete: boolean;
  /** The namespaces that the newest pass has examined. */
  readonly examined: number;
  readonly registry: NamespaceStatus | null;
}

/** A pass that began earlier is discarded, as after a pause of the scrapes. A note expires after the same time. */
const maxAgeMs = 24 * 3_600_000;

export async function advanceSummary(
  env: EdgeBindings,
  access: RegistryAccess,
  timeoutMs: number,
): Promise<StoreSummary> {
  const scan = new StoreScan(env, access, timeoutMs);
  const lastRecheck = new Deadline(timeoutMs);
  const key = summaryKeyOf(await nameScope(access.visible));
  const note = await scan.readNote<Passes>(key);
  const complete = unlessOutdated(note?.value.complete);
  const partial = unlessOutdated(note?.value.partial);
  const earlier = partial ?? emptyTally(Date.now());
  const all = entryRange("");
  const { namespaces, registry, rest } = await scan.page({
    range: partial === null ? all : { ...all, from: nextKey(entryKeyOf(partial.position)) },
    limit: maxPageNamespaces,
    countsKeys: false,
    includesRegistry: true,
    lastRecheck,
  });
  const tally = addToTally(earlier, namespaces);
  const passes: Passes =
    rest === null
      ? { complete: tally, partial: null }
      : { complete, partial: { ...tally, position: namespaces.at(-1)!.name } };
  const isOnePage = partial === null && rest === null;
  if (scan.isListConfirmed && (note !== null || !isOnePage)) {
    const deadline = new Deadline(timeoutMs / 2);
    // Of two simultaneous scrapes, one saves its page. After a failure, the next scrape repeats the page, and the age grows.
    await saveNote(access.registry, key, isOnePage ? null : passes, deadline, note, maxAgeMs).catch(
      (error: unknown) => {
        if (!(error instanceof Problem) || error.status < 500) throw error;
      },
    );
  }
  return {
    tally:
      passes.complete && passes.partial
        ? combineTallies(passes.complete, passes.partial, passes.partial.position)
        : tally,
    isComplete: passes.complete !== null && scan.isListConfirmed,
    examined: tally.namespaces,
    registry,
  };
}

const unlessOutdated = <Pass extends Tally>(pass: Pass | null | undefined): Pass | null =>
  pass && Math.abs(Date.now() - pass.beganMs) < maxAgeMs ? pass : null;

/** Each set of namespaces has a summary of its own, so that no total reveals anything about other namespaces. */
async function nameScope(visible: NamespaceSet | null): Promise<string> {
  if (visible === null) return "all";
  const text = JSON.stringify([visible.prefixes, visible.names.toSorted()]);
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  return new Uint8Array(digest).toHex();
}
