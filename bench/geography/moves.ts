import { type Region, regions, roundTripMs } from "../../src/base/regions.ts";
import { whileWorking } from "../../test/world/clients.ts";
import { followClients, regionsOf } from "../../test/world/follow-clients.ts";
import { World } from "../../test/world/world.ts";
import { table } from "../markdown.ts";
import { measureFor, type Taken } from "./clients.ts";
import { defaultRegions } from "./placement.ts";

/** The latencies of clients in one region. */
interface Move {
  readonly from: Region;
  /** With replicas in the default regions. */
  readonly before: Taken;
  /** After all steps that the store proposes. */
  readonly after: Taken;
  /** The regions of the replicas then, that of the leader first. */
  readonly placement: readonly string[];
}

const seconds = 100;
const byDistance = regions.toSorted((a, b) => roundTripMs(a, "enam") - roundTripMs(b, "enam"));

/** Measures a namespace that the clients have created with `REGIONS="auto"`. The benchmark `first` has the clients in enam. */
export async function measureLatencies(): Promise<string> {
  const rows: string[][] = [];
  for (const from of byDistance.filter((region) => region !== "enam")) {
    rows.push([`\`${from}\``, ...mediansOf(await measureCreated(from))]);
  }
  return table(["Clients in", "Put", "Linearizable read", "`any` read"], rows);
}

/** Measures the latency by region of the clients, before and after the replicas have moved to them. */
export async function measureMoves(): Promise<string> {
  const moves: Move[] = [];
  for (const from of byDistance) {
    moves.push({ from, ...(await measureMove(from)) });
  }
  const rows = moves.map(({ from, before, after, placement }) => [
    from,
    describe(before),
    describe(after),
    placement.join(", "),
  ]);
  const usual = defaultRegions.join(", ");
  const head = [
    "clients in",
    `replicas in ${usual}`,
    "after the last step",
    "replicas then, leader first",
  ];
  return `**Put/\`linearizable\` read/\`any\` by region of the clients**, if all are there.

${table(head, rows)}`;
}

async function measureCreated(from: Region): Promise<Taken> {
  const world = new World({ regions: defaultRegions, vars: { REGIONS: "auto" } });
  return world.run(() => measureAlone(world, from));
}

function measureMove(from: Region): Promise<Pick<Move, "before" | "after" | "placement">> {
  const world = new World({ regions: defaultRegions });
  return world.run(async () => {
    const before = await measureAlone(world, from);
    await whileWorking(world, [from], () => followClients(world, from));
    const after = await measureAlone(world, from);
    return { before, after, placement: await regionsOf(world, from) };
  });
}

const measureAlone = async (world: World, from: Region): Promise<Taken> =>
  (await measureFor(world, [from], seconds)).get(from)!;

const mediansOf = ({ put, linearizable, any }: Taken): string[] =>
  [put, linearizable, any].map(({ p50Ms }) => String(p50Ms));

const describe = (taken: Taken): string => mediansOf(taken).join("/");
