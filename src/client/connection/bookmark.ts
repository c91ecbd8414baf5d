/**
 * A bookmark names the newest state that a connection has seen, and a read session sends it so that no replica shows an
 * older state. It usually only advances, since responses can arrive out of order.
 */

/**
 * Returns the bookmark after a response.
 *
 * @param atStart the bookmark at the time when the request began.
 */
export function nextBookmark(
  current: string | null,
  atStart: string | null,
  headers: Headers,
  isWrite: boolean,
): string | null {
  const received = headers.get("KV-Bookmark");
  if (received === null) return current;
  // A linearizable response includes everything that was known when its request began. If its bookmark is older
  // nevertheless, the namespace was restored or created again, and the session must continue from there.
  const isLinearizable = isWrite || headers.get("KV-Consistency") === "linearizable";
  return (isLinearizable && current === atStart) || isNewer(received, current) ? received : current;
}

/** Compares the epochs of two bookmarks, and then the revisions. */
function isNewer(bookmark: string, than: string | null): boolean {
  const [, epoch = 0, revision = 0] = bookmark.split(".").map(Number);
  const [, oldEpoch = 0, oldRevision = 0] = than?.split(".").map(Number) ?? [];
  return epoch > oldEpoch || (epoch === oldEpoch && revision > oldRevision);
}
