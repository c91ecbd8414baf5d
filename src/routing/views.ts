/** The door for reads of data that cannot change, and that one replica holds: the pages of a view, and the parts of a large value. */
import {
  isWithoutGroup,
  type OpenViewRequest,
  type ReadPartRequest,
  type ReadPartResult,
  type ServedBy,
  type ViewPageRequest,
  type ViewPageResult,
} from "../protocol/client.ts";
import { logError, logErrorOf } from "../protocol/error-log.ts";
import type { KeyRange } from "../kv/key-range.ts";
import { emptyView, emptyViewPage } from "../protocol/empty-view.ts";
import { Deadline } from "../base/deadline.ts";
import { omitUndefined } from "../base/defined.ts";
import type { Executed, ResultOf } from "../base/result.ts";
import { inside } from "./calls/client.ts";
import { sendClientBatch } from "./calls/client-batch.ts";
import { uploadPartBytes } from "../kv/command.ts";
import type { LargeValue } from "../kv/table.ts";
import { edgeOf } from "./known/known-group.ts";
import { Running } from "./known/running.ts";
import type { ExecutionOptions } from "../base/draft.ts";
import type { Group } from "./group.ts";

/** An open view: the state of one revision, which one replica holds until it has been read. */
export interface View {
  readonly id: string;
  readonly revision: number;
  readonly replica: ServedBy;
}

/**
 * The time after which the next chunk also keeps the view open, in ms. A view ends with its object, and a sleeping
 * replica is evicted after 10 s without a call.
 */
export const keepOpenMs = 6000;

/** The time to write or read one part, in ms. */
export const partTimeoutMs = 5000;

const pageTimeoutMs = 10_000;

export async function readPage(
  group: Group,
  view: View,
  range: KeyRange,
  values: boolean,
  bytes?: number,
): Promise<ViewPageResult> {
  // The view of a missing namespace has no pages to fetch.
  if (view.id === emptyView && isWithoutGroup(view.replica)) return emptyViewPage;
  const request: ViewPageRequest = {
    type: "page",
    view: view.id,
    range,
    values,
    ...omitUndefined({ bytes }),
  };
  const deadline = new Deadline(pageTimeoutMs);
  const { results } = await sendClientBatch(
    group[inside],
    view.replica.replica,
    [request],
    deadline,
  );
  const result = results[0] as ViewPageResult | undefined;
  // A replica that was removed from its group only responds that it does not lead.
  return result?.type === "page" ? result : { type: "noView" };
}

/** A request for a part restarts the idle timeout of its view, even if that part does not exist. A page could close the view. */
export async function keepViewOpen(group: Group, { id, replica }: View): Promise<void> {
  if (id === emptyView) return;
  const request = { type: "part", upload: "none", part: 0, view: id } as const;
  await sendClientBatch(group[inside], replica.replica, [request], new Deadline(keepOpenMs)).catch(
    logErrorOf("keeping a view open"),
  );
}

/** The first page of an empty range is also the last, and the replica closes the view after that. */
export async function closeView(group: Group, view: View): Promise<void> {
  await readPage(group, view, { from: "", to: "" }, false).catch(logErrorOf("closing a view"));
}

/**
 * Opens a view, and closes those that hedged or late attempts have opened beside it.
 *
 * @param client aborts when the client disconnects. Nobody cancels a stream that has not begun, so its view is unused too.
 */
export function openView(
  group: Group,
  request: OpenViewRequest,
  options: ExecutionOptions,
  client?: AbortSignal,
): Promise<Executed<ResultOf<OpenViewRequest>>> {
  const opening = group.execute(request, options);
  group.request.waitUntil(closeUnusedViews(group, opening, client));
  return opening;
}

async function closeUnusedViews(
  group: Group,
  opening: Promise<Executed>,
  client?: AbortSignal,
): Promise<void> {
  const used = (await opening.catch(logErrorOf("opening a view")))?.result;
  const usedId = used?.type === "viewOpened" && client?.aborted !== true ? used.view : null;
  const closing = group[inside].request.viewCalls.splice(0).map(async (call) => {
    const { results, servedBy } = await call;
    const [result] = results;
    if (result?.type === "viewOpened" && result.view !== usedId)
      await closeView(group, { id: result.view, revision: result.revision, replica: servedBy });
  });
  await Promise.allSettled(closing);
}

/** The most parts of one call, which needs only one connection. A replica returns no more (src/replica/client-batch.ts). */
const maxPartsPerCall = 4;

/** The time that a call and the processing of its parts should take, in ms. So slow links and readers get single parts. */
const targetCallMs = partTimeoutMs / 4;

/** At most `maxReads` reads of an isolate hold several parts at once, each for at most `maxMs`. */
const readAhead = { maxReads: 4, maxMs: 10_000 } as const;

const readsAheadOfEdges = new WeakMap<object, Running>();

/** Reads the parts of a large value, in an open view if one is named. The first part is read alone, to measure the speed. */
export async function* readLargeValueParts(
  group: Group,
  servedBy: ServedBy,
  { upload, size }: LargeValue,
  view?: string,
): AsyncGenerator<Uint8Array, void> {
  const readsAhead = readsAheadOfEdges.getOrInsertComputed(edgeOf(group.env), () => new Running());
  const partCount = Math.ceil(size / uploadPartBytes);
  for (let part = 0, fitting = 1; part < partCount;) {
    const [first, startMs] = [part, Date.now()];
    const isCrowded = readsAhead.exceeds(readAhead.maxReads - 1);
    const count = Math.min(isCrowded ? 1 : fitting, maxPartsPerCall, partCount - part);
    const release = count > 1 ? readsAhead.add(new Deadline(readAhead.maxMs)) : null;
    let parts: Uint8Array[] = [];
    // If the reader stalls, the remaining parts are read again later.
    const timer = release && setTimeout(() => (parts = []), readAhead.maxMs);
    try {
      parts = await readParts(group, servedBy, { upload, part, ...omitUndefined({ view }) }, count);
      for (; parts.length > 0; part++) yield parts.shift()!;
    } finally {
      release?.();
      if (timer !== null) clearTimeout(timer);
    }
    fitting = Math.max(1, Math.floor(((part - first) * targetCallMs) / (Date.now() - startMs)));
  }
}

/**
 * Reads up to `count` parts from the replica that returned the value, or else one part from any replica: parts never
 * change.
 */
async function readParts(
  group: Group,
  { replica }: ServedBy,
  first: Omit<ReadPartRequest, "type">,
  count: number,
): Promise<Uint8Array[]> {
  const others = group.voters.map(({ id }) => id).filter((id) => id !== replica);
  // The link may have become too slow for several parts, and the other replicas may be down.
  for (const [attempt, id] of [replica, ...others, ...(count > 1 ? [replica] : [])].entries()) {
    const requests = Array.from({ length: attempt === 0 ? count : 1 }, (_, i): ReadPartRequest => ({
      type: "part",
      ...first,
      part: first.part + i,
    }));
    try {
      const response = await sendClientBatch(
        group[inside],
        id,
        requests,
        new Deadline(partTimeoutMs),
      );
      const results = response.results as ReadPartResult[];
      // Without the copy, one part would keep the whole response in memory.
      if (results.every((each) => each.type === "part"))
        return results.map(({ data }) => (count > 1 ? data.slice() : data));
    } catch (error) {
      // The next replica may have it.
      logError("the read of a large value", error);
    }
  }
  throw new Error(`no replica has part ${first.part} of the value`);
}
