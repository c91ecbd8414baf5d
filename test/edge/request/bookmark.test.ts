import { describe, expect, test } from "vitest";
import { formatBookmark, parseBookmark } from "../../../src/edge/request/consistency.ts";
import { isBookmarkReached } from "../../../src/base/consistency.ts";
import { firstRevisionAfterRestore, firstRevisionOfEpoch } from "../../../src/kv/epochs.ts";
import { Problem } from "../../../src/base/problem.ts";

describe("a bookmark", () => {
  test.each([
    [{ epoch: 1, revision: 0 }, "1.1.0.shop"],
    [{ epoch: 7, revision: 1042 }, "1.7.1042.shop"],
    [{ epoch: 2, revision: 1_000_000_000_017 }, "1.2.1000000000017.shop"],
    [{ epoch: 1, revision: Number.MAX_SAFE_INTEGER }, `1.1.${Number.MAX_SAFE_INTEGER}.shop`],
  ])("of %j is %s, and is parsed back", (bookmark, text) => {
    expect(formatBookmark("shop", bookmark)).toBe(text);
    expect(parseBookmark(text, "shop")).toEqual(bookmark);
  });

  test.each([
    "",
    "1",
    "1.1.5",
    "1.1.5.",
    "2.1.5.shop",
    "1.0.5.shop",
    "1.1.05.shop",
    "1.01.5.shop",
    "1.1.-5.shop",
    "1.1.5e3.shop",
    "1.1.9007199254740992.shop",
    "1.1.99999999999999999.shop",
    "1.9999999999.5.shop",
    " 1.1.5.shop",
    "1.1.5.shop ",
    "1.1.5.shop\n",
    "1.1.5.SHOP",
    "1.1.5.shop.shop",
    "1.1.5.other",
    "MS4xLjUuc2hvcA",
  ])("is not %j, which is rejected", (text) => {
    const read = (): unknown => parseBookmark(text, "shop");
    expect(read).toThrow(Problem);
    expect(read).toThrow(expect.objectContaining({ code: "bad_bookmark" }));
  });

  test.each([
    [{ epoch: 1, revision: 5 }, { epoch: 1, revision: 5 }, true],
    [{ epoch: 1, revision: 5 }, { epoch: 1, revision: 6 }, true],
    [{ epoch: 1, revision: 5 }, { epoch: 1, revision: 4 }, false],
    // After a rebuild, the earlier state may be lost at any revision.
    [{ epoch: 1, revision: 5 }, { epoch: 2, revision: 1e12 }, false],
    [{ epoch: 2, revision: 5 }, { epoch: 1, revision: 9 }, false],
    // From after the rebuild, but before the first write after it.
    [{ epoch: 2, revision: 5 }, { epoch: 2, revision: firstRevisionOfEpoch(2) + 1 }, true],
    [
      { epoch: 2, revision: 5 },
      { epoch: 2, revision: firstRevisionAfterRestore(firstRevisionOfEpoch(2)) },
      false,
    ],
    [{ epoch: 1, revision: 5 }, { epoch: 1, revision: firstRevisionAfterRestore(5) }, false],
    [{ epoch: 1, revision: 5 }, { epoch: 1, revision: 7, deletedAt: 6 }, false],
    [{ epoch: 1, revision: 6 }, { epoch: 1, revision: 7, deletedAt: 6 }, true],
  ])("%j is included in %j: %s", (wanted, seen, expected) => {
    expect(isBookmarkReached(wanted, seen)).toBe(expected);
  });
});
