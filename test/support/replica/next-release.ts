import { onTestFinished } from "vitest";
import { peerVersions } from "../../../src/protocol/peer.ts";
import { firstVersions } from "../../../src/replica/compat/peer-versions.ts";

export const presentVersion: number = peerVersions.at(-1)!;

/** The peer version of a release that does not exist. */
export const nextVersion = presentVersion + 1;

type NewTypes = {
  readonly [Kind in keyof typeof firstVersions]?: readonly (keyof (typeof firstVersions)[Kind])[];
};

/** Until the test ends, the present code also speaks `nextVersion`, whose made-up feature is these types. */
export function pretendNextRelease(newTypes: NewTypes): void {
  const known = peerVersions as unknown as number[];
  known.push(nextVersion);
  onTestFinished(() => void known.pop());
  for (const [kind, types] of Object.entries(newTypes)) {
    const table: Record<string, number> = firstVersions[kind as keyof NewTypes];
    const before = { ...table };
    for (const type of types) table[type] = nextVersion;
    onTestFinished(() => void Object.assign(table, before));
  }
}
