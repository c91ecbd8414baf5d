/** Compares the regions that replicas report for their members with those in which the objects are. */
import { anyRegion, type SettingsVars } from "../../src/protocol/settings.ts";
import type { Region } from "../../src/base/regions.ts";
import { membersOf } from "../../src/raft/membership.ts";
import type { Configuration, Learner } from "../../src/raft/types.ts";
import type { SimulatedObject } from "./object.ts";
import { homeNear } from "./platform.ts";

/** Describes each member of a stored configuration that is in another region, unless it is marked as uncertain. */
export function findMisplacedMembers(
  objects: ReadonlyMap<string, SimulatedObject>,
  vars: SettingsVars,
): string[] {
  const findings = new Set<string>();
  const reports = [...objects.values()].flatMap((object) => {
    const configuration = newestConfigurationOf(object);
    return (configuration ? membersOf(configuration) : []).map((member) => ({
      member,
      name: object.name.replace(/\/.*/, `/${member.id}`),
      isLearner: configuration!.learners.includes(member as Learner),
    }));
  });
  for (const {
    member: { id, region, isRegionUncertain },
    name,
    isLearner,
  } of reports) {
    const member = objects.get(name);
    // An object that has not joined may belong to an uncommitted configuration with another region.
    if (member?.hasMeta("group") !== true || region === anyRegion || isRegionUncertain) continue;
    // A deposed leader can still have such a configuration after the next leader has assigned the id (M3).
    if (
      isLearner &&
      reports.some(
        (each) =>
          each.name === name &&
          each.member.region !== region &&
          homeNear(each.member.region as Region) === member.region,
      )
    )
      continue;
    // Among separate Workers, the edge reports each region beyond those of the settings as uncertain.
    if (vars.REPLICA_URLS !== undefined && Number(id) > Number(vars.REPLICAS)) continue;
    if (member.region !== homeNear(region as Region))
      findings.add(`${name} is reported in ${region}, but is in ${member.region}`);
  }
  return [...findings];
}

function newestConfigurationOf(object: SimulatedObject): Configuration | null {
  if (!object.hasMeta("group")) return null;
  const query = "SELECT configuration FROM membership ORDER BY log_index DESC LIMIT 1";
  const [row] = object.disk.exec<{ configuration: string }>(query).toArray();
  return row === undefined ? null : JSON.parse(row.configuration);
}
