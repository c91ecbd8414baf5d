import { describe, expect, test } from "vitest";
import { peerVersions } from "../../../src/protocol/peer.ts";
import { initialConfiguration } from "../../../src/raft/membership.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import { UnknownVersion, checkVersion, parseKnownVersions } from "../../../src/protocol/version.ts";
import {
  PeerVersions,
  type StoredVersions,
  groupSpeaks,
} from "../../../src/replica/compat/peer-versions.ts";

/** The versions of a later release, which knows 3 to 5, with a clock that the test sets. */
function create(): { versions: PeerVersions; clock: { nowMs: number } } {
  const clock = { nowMs: 0 };
  return {
    versions: new PeerVersions(
      () => clock.nowMs,
      () => {},
      { known: [3, 4, 5] },
    ),
    clock,
  };
}

describe("The version of a call to a peer", () => {
  test("is the newest", () => {
    expect(
      new PeerVersions(
        () => 0,
        () => {},
      ).versionFor("2"),
    ).toBe(9);
    expect(create().versions.versionFor("2")).toBe(5);
  });

  test.each([
    ["the newest that both know", [2, 3, 4], 4],
    ["the only one that both know", [3], 3],
    ["none if they share none", [6, 7], null],
    ["none if the peer names the version that it refuses", [4, 5], null],
  ])("after a refusal is %s", (_, known, version) => {
    const { versions } = create();
    expect(versions.refused("2", 5, known)).toBe(version);
    expect(versions.versionFor("2")).toBe(version ?? 5);
    expect(versions.versionFor("3")).toBe(5);
  });

  test("is the newest again for one call after 10 s, in case the peer is upgraded", () => {
    const { versions, clock } = create();
    versions.refused("2", 5, [3]);
    clock.nowMs = 9_999;
    expect(versions.versionFor("2")).toBe(3);
    clock.nowMs = 10_000;
    expect([versions.versionFor("2"), versions.versionFor("2")]).toEqual([5, 3]);
    versions.refused("2", 5, [3, 4]);
    expect(versions.versionFor("2")).toBe(4);
  });

  test("is the newest as soon as the peer sends that, but not after an older one", () => {
    const { versions } = create();
    versions.refused("2", 5, [3]);
    versions.heard("2", 4);
    expect(versions.versionFor("2")).toBe(3);
    versions.heard("2", 5);
    expect(versions.versionFor("2")).toBe(5);
  });
});

describe("The version that a peer has shown to know", () => {
  test("is unknown before its first message, and then the newest that it sent", () => {
    const { versions } = create();
    expect(versions.versionOf("2")).toBeNull();
    versions.heard("2", 4);
    versions.heard("2", 5);
    versions.heard("2", 3);
    expect(versions.versionOf("2")).toBe(5);
  });

  test("is an older one after a refusal, as when the peer was rolled back", () => {
    const { versions } = create();
    versions.heard("2", 5);
    versions.refused("2", 5, [3, 4]);
    expect(versions.versionOf("2")).toBe(4);
  });
});

describe("The stored versions of peers", () => {
  const validity = { newest: 5, term: 7 };

  /** A disk with these versions. Each call of `start` returns the versions of a new instance. */
  function onDisk(first: Record<string, number> | null = null, isNeeded = () => true) {
    const saved: Readonly<Record<string, number>>[] = [];
    const raft = { term: 7 };
    const stored: StoredVersions = {
      term: () => raft.term,
      load: () => saved.at(-1) ?? first,
      isNeeded,
      save: (versions) => void saved.push(versions),
    };
    const start = (): PeerVersions =>
      new PeerVersions(
        () => 0,
        () => {},
        { known: [3, 4, 5], stored },
      );
    return { saved, raft, start };
  }

  test("are known after a restart; older ones only in the same term", () => {
    const { raft, start } = onDisk();
    const before = start();
    before.heard("2", 5);
    before.heard("3", 4);
    const known = () => ["2", "3", "newest", "term"].map((peer) => start().versionOf(peer));
    expect(known()).toEqual([5, 4, null, null]);
    raft.term++;
    expect(known()).toEqual([5, null, null, null]);
    start().heard("3", 4);
    expect(known()).toEqual([5, 4, null, null]);
  });

  test("are written once for each peer and version, also across restarts", () => {
    const { saved, start } = onDisk();
    for (const versions of [start(), start()])
      for (const version of [4, 5, 5, 3])
        for (const peer of ["2", "3"]) versions.heard(peer, version);
    expect(saved).toEqual([
      { 2: 4, ...validity },
      { 2: 4, 3: 4, ...validity },
      { 2: 5, 3: 4, ...validity },
      { 2: 5, 3: 5 },
    ]);
  });

  test("wait until they are needed, unless a peer was rolled back", () => {
    let isNeeded = false;
    const { saved, start } = onDisk({ 3: 5 }, () => isNeeded);
    const versions = start();
    versions.refused("3", 5, [3, 4]);
    versions.heard("2", 5);
    expect(saved).toEqual([{ 3: 4, ...validity }]);
    isNeeded = true;
    versions.heard("2", 5);
    expect(saved.slice(1)).toEqual([{ 2: 5, 3: 4, ...validity }]);
  });

  test("show that a peer was rolled back, until it is upgraded again", () => {
    const { saved, start } = onDisk({ 2: 5, 3: 5 });
    const versions = start();
    versions.refused("2", 5, [3, 4]);
    versions.heard("2", 4);
    expect([versions.versionOf("2"), start().versionOf("2")]).toEqual([4, 4]);
    versions.heard("2", 5);
    expect(saved).toEqual([
      { 2: 4, 3: 5, ...validity },
      { 2: 5, 3: 5 },
    ]);
  });

  test.each([
    ["an older", { 2: 4, 3: 4 }],
    ["an older", { 2: 4, 3: 3, newest: 4, term: 7 }],
    ["a newer", { 2: 6, 3: 6 }],
  ])("do not count if %s release has written them: %j", (_, row) => {
    const { saved, start } = onDisk(row);
    const versions = start();
    expect([versions.versionOf("2"), versions.versionFor("2")]).toEqual([null, 5]);
    versions.heard("2", 5);
    expect(saved).toEqual([{ 2: 5 }]);
  });
});

describe("A group speaks a version", () => {
  const members = ["1", "2", "3"].map((id) => ({ id, region: "local" }));
  const raft = {
    config: { id: "1" },
    log: { configuration: initialConfiguration(members) },
  } as Raft;
  const speaks = (known: Record<string, number>): boolean =>
    groupSpeaks(4, raft, { versionOf: (id) => known[id] ?? null });

  test.each([
    ["if all members do", { 2: 4, 3: 4 }, true],
    ["if a quorum does and the others are out of reach", { 3: 5 }, true],
    ["unless a member is older", { 2: 4, 3: 3 }, false],
    ["unless only the leader is known to", {}, false],
  ])("%s", (_, known, expected) => expect(speaks(known)).toBe(expected));
});

describe("An unknown version", () => {
  const refusal = (version: unknown): UnknownVersion => {
    try {
      checkVersion("peer", version, peerVersions);
    } catch (error) {
      if (error instanceof UnknownVersion) return error;
    }
    throw new Error(`version ${String(version)} is accepted`);
  };

  test.each([0, 8, 10, "9", null, undefined, [9]])("%j is refused with the known ones", (v) => {
    expect(refusal(v).message).toBe(`unknown peer version ${String(v)}; this code knows 9`);
  });

  test("is refused with a response that the caller can parse", async () => {
    const response = refusal(10).toResponse();
    const text = await response.text();
    expect(parseKnownVersions("peer", response.status, text)).toEqual([9]);
    expect(parseKnownVersions("client", response.status, text)).toBeNull();
    expect(JSON.parse(text)).toEqual({
      code: "unknown_version",
      protocol: "peer",
      version: "10",
      known: [9],
      detail: "unknown peer version 10; this code knows 9",
    });
  });

  test.each([
    [400, "not a MessagePack body"],
    [400, "null"],
    [400, '{"code":"other","known":[1]}'],
    [409, '{"code":"unknown_version","protocol":"peer","known":[3]}'],
    [200, '{"code":"unknown_version","protocol":"peer","known":[3]}'],
  ])("is not the meaning of %i %s", (status, text) => {
    expect(parseKnownVersions("peer", status, text)).toBeNull();
  });
});
