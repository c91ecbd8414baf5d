/** Brings a walk under the rule of oracle/availability.ts, which random faults rarely last long enough for. */
import type { Region } from "../../../../src/base/regions.ts";
import type { Degradation } from "../../degradation.ts";
import { leadershipOf } from "../../scenario-run.ts";
import type { Clients } from "../clients/clients.ts";
import type { Faults } from "../faults.ts";
import { isOk } from "../history.ts";
import { requestsToNotice } from "../oracle/availability.ts";
import type { Place, Scene } from "../scene.ts";
import { adaptationMs, second, sufficientMs } from "../time.ts";

/** The number of requests with a `timeout` in each outage. */
const probes = 10;

interface Outage {
  /** Only for a degraded region. */
  readonly degradation?: Degradation;
  /** For a degraded link, the region whose calls suffer. */
  readonly callers?: Region;
}

function strike({ dice, history, plan }: Scene, faults: Faults, region: Region): Outage {
  if (plan.hasLinksAndNoise && dice.chance(60)) {
    const isLink = dice.chance(80);
    history.count(isLink ? "outages of one link" : "long noise");
    if (isLink) return { callers: faults.degradeLink(region) };
    faults.beginNoise();
    return {};
  }
  history.count("outages of one region");
  if (dice.chance(75)) return { degradation: faults.degrade(region) };
  faults.strikeRegion(region);
  return {};
}

/** Replaces all faults by one of a single region or link, or by noise, lets the store adapt, and sends requests. The fault continues. */
export async function beginOutage(
  scene: Scene,
  faults: Faults,
  { reads, tokens, writes }: Clients,
): Promise<void> {
  const { dice, group, history, plan, world } = scene;
  await scene.settle();
  // A deployment may still be restarting objects.
  await world.pause(400);
  faults.heal();
  if (!isOk(await writes.probe(scene.rootPlace()))) return;
  // A flush that began before the healing still fails, and resets its replica.
  while (world.replicas().some(({ disk }) => disk.durableMs === Infinity)) await world.pause(100);
  const { leader } = await leadershipOf(world);
  const id = (dice.chance(60) ? leader : null) ?? dice.pick(group.configuration.voters).id;
  const { region } = world.replica(id);
  await world.pause(dice.pick([0, 3 * second, 30 * second]));
  const { degradation, callers } = strike(scene, faults, region);

  // Few of the random places would meet the fault of a link.
  const place = (): Place => ({
    ...scene.place(),
    ...(callers !== undefined && dice.chance(60) && { region: callers }),
  });
  const newPlace = (): Place => ({ ...place(), isolate: plan.isolates + scene.nextId() });
  const token = plan.hasTokens ? await tokens.create(scene.rootPlace()) : null;
  for (let left = requestsToNotice; left > 0; left--)
    await Promise.all([
      writes.probe(scene.rootPlace()),
      token && reads.probe({ ...newPlace(), token }),
      world.pause(adaptationMs / requestsToNotice),
    ]);
  for (let left = probes; left > 0; left--) {
    await world.pause(dice.between(1, dice.pick([200, 200, 200, 20 * second])));
    const at = {
      ...(dice.chance(60) ? newPlace() : place()),
      timeoutMs: sufficientMs(plan.coldStartMs),
    };
    await (left % 2 === 0 ? writes.probe(at) : reads.read(at));
  }
  // A fault can miss a follower, or all calls if it hits only a small share of them.
  if (degradation?.hits === 0 && degradation.options.degree > 0.8 && id === leader)
    history.find("coverage", `the fault of ${region} has met no call`);
}
