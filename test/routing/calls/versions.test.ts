/** Replicas of later releases, which may not know the version of a call, or may respond in another one. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { toBytes } from "../../../src/protocol/codec.ts";
import { UnknownVersion } from "../../../src/protocol/version.ts";
import { EdgeUnderTest, gist } from "../../edge/edge-under-test.ts";
import { inVirtualTime } from "../../edge/virtual-time.ts";

const logged = vi.fn<typeof console.error>();
beforeEach(() => void vi.spyOn(console, "error").mockImplementation(logged));
afterEach(() => void logged.mockReset());

test.each<[string, () => Response, string | null]>([
  [
    "does not know the version",
    () => new UnknownVersion("client", 2, [3, 4]).toResponse(),
    "knows 3, 4",
  ],
  ["refuses the call", () => new Response("founded with other members", { status: 409 }), null],
  [
    "responds in another version",
    () => new Response(toBytes({ version: 3, results: [{ type: "absent" }] })),
    null,
  ],
])(
  "An edge uses no response of a replica that %s, and logs only versions as errors",
  async (_, respond, expected) => {
    const edge = EdgeUnderTest.withLeader();
    await edge.cacheLeader("1");
    edge.group.respond = (_id, path) => (path === "/client" ? respond() : null);
    const { value } = await inVirtualTime(() => edge.send("GET", "/keys/a?timeout=100"));
    expect(await gist(value)).toBe("503 no_leader not_applied");
    const messages = logged.mock.calls.map(([message]) => String(message));
    if (expected === null) expect(messages).toEqual([]);
    else expect(messages[0]).toContain(expected);
  },
);
