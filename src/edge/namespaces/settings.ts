import * as z from "zod/mini";
import { jurisdictionOf, jurisdictions } from "../../protocol/limits.ts";
import { choosesIds, placedIdFor } from "../../protocol/member-ids.ts";
import { anyRegion, locationHints } from "../../protocol/settings.ts";
import type { Member } from "../../raft/types.ts";
import { Problem } from "../../base/problem.ts";
import { parseTtl } from "../request/expiry.ts";
import { type PlacementMode, placementModes } from "./registry/entries.ts";
import type { Group } from "../../routing/group.ts";

/** The body of `PUT /v1/ns/{ns}`. A field that is left out has its default in a new namespace. */
export const namespaceSchema = z.strictObject({
  regions: z.optional(
    z.array(z.enum([...locationHints, anyRegion])).check(z.minLength(1), z.maxLength(7)),
  ),
  replicas: z.optional(z.literal([1, 3, 5, 7])),
  history: z.optional(z.nullable(z.union([z.number(), z.string()]))),
  jurisdiction: z.optional(z.nullable(z.enum(jurisdictions))),
  placement: z.optional(z.enum(placementModes)),
  create: z.optional(z.boolean()),
});
export const namespaceExample = '{"regions":["wnam","enam","weur"],"replicas":3,"history":"24h"}';

/** The requested settings of a namespace; undefined if the client does not mind. */
export interface NamespaceSettings {
  readonly regions?: readonly string[] | undefined;
  readonly replicas?: number | undefined;
  /** The retention time of the history, in ms; null for none. */
  readonly keepMs?: number | null | undefined;
  readonly placement?: PlacementMode | undefined;
  /** False if a missing namespace is an error. */
  readonly create?: boolean | undefined;
}

/** @throws Problem if the settings are not possible for a namespace of this name. */
export function parseSettings(
  namespace: string,
  { regions, replicas, history, jurisdiction, placement, create }: z.infer<typeof namespaceSchema>,
): NamespaceSettings {
  const actual = jurisdictionOf(namespace);
  if (jurisdiction !== undefined && jurisdiction !== actual) {
    const name = namespace.slice(actual === null ? 0 : actual.length + 1);
    const wanted = jurisdiction === null ? name : `${jurisdiction}.${name}`;
    const detail = `the name of a namespace begins with its jurisdiction: create ${wanted} instead of ${namespace}`;
    throw new Problem("bad_body", detail);
  }
  if (actual !== null && regions !== undefined) {
    const detail = `regions: leave them out for ${namespace}, since Cloudflare chooses the places within a jurisdiction`;
    throw new Problem("bad_body", detail);
  }
  if (actual !== null && placement === "auto") {
    const detail = `placement: must be "advise" for ${namespace}, since Cloudflare chooses the places within a jurisdiction`;
    throw new Problem("bad_body", detail);
  }
  const hasHistory = history !== undefined && history !== null;
  const keepMs = hasHistory ? parseTtl(String(history), "bad_body", "history") : history;
  return { regions, replicas, keepMs, placement, create };
}

/** The members of a new group with these settings. Members with chosen regions get placed ids. */
export function initialMembersOf(
  { namespace, initialMembers: members, initialRegions, settings }: Group,
  { regions: chosen, replicas = members.length }: NamespaceSettings,
): readonly Member[] {
  const inTurn = (regions: readonly string[]): string[] =>
    Array.from({ length: replicas }, (_, i) => regions[i % regions.length]!);
  // The region of a single member would get all replicas.
  const usual = inTurn(members.length > 1 ? members.map(({ region }) => region) : initialRegions);
  const wanted = chosen === undefined ? usual : inTurn(chosen);
  // With automatic placement, a read from anywhere may have placed the entry replicas.
  const isChosen = settings.isPlacementAutomatic
    ? chosen !== undefined
    : wanted.join() !== usual.join();
  const isPlaced = isChosen && choosesIds(namespace, settings);
  const initialMembers: Member[] = [];
  for (const [i, region] of wanted.entries())
    initialMembers.push({
      id: isPlaced ? placedIdFor(region, initialMembers) : String(i + 1),
      region,
    });
  const { remoteReplicas } = settings;
  const homeless = initialMembers.find(({ id }) => remoteReplicas?.urls.has(id) === false);
  if (homeless === undefined) return initialMembers;
  const detail = `replica ${homeless.id} is missing in REPLICA_URLS: first add its Worker there, and deploy all Workers`;
  throw new Problem("membership_conflict", detail);
}

/** @throws Problem if an existing group has other members than requested. */
export function checkMembers(
  namespace: string,
  voters: readonly Member[],
  { regions, replicas = voters.length, placement }: NamespaceSettings,
): void {
  // Edges may have moved the replicas since the namespace began in its regions.
  const wanted =
    placement !== "auto" && regions && voters.map((_, i) => regions[i % regions.length]!);
  const actual = voters.map(({ region }) => region);
  const areSame =
    replicas === voters.length &&
    (!wanted || wanted.toSorted().join() === actual.toSorted().join());
  if (areSame) return;
  throw new Problem(
    "membership_conflict",
    `${namespace} has ${voters.length} replicas, in ${actual.join(", ")}; to change them, use /v1/ns/${namespace}/cluster/members`,
  );
}
