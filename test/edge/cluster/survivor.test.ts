import { expect, test } from "vitest";
import {
  type Candidate,
  checkAllReplicas,
  checkIntactReplicas,
  hasAllWrites,
} from "../../../src/edge/cluster/survivor.ts";
import { votersNamed } from "../../support/edge/fake-group.ts";

const replica = (id: string, fields: object = {}): Candidate => ({
  id,
  region: "enam",
  epoch: 1,
  term: 1,
  lastLogTerm: 1,
  lastLogIndex: 9,
  revision: 0,
  members: votersNamed(["1", "2", "3", "4", "5"]),
  ...fields,
});

const damaged = (count: number, sum: number, isComplete = false) => ({
  isDamaged: true,
  summary: { count, sum, isComplete },
});

function adviceFor(chosen: Candidate, all: readonly Candidate[]): string | undefined {
  try {
    checkIntactReplicas(chosen, all, false);
    checkAllReplicas(chosen, all);
    return undefined;
  } catch (error) {
    return /^replica (\d) .*rebuild from that one/.exec((error as Error).message)?.[1];
  }
}

test("[J8] The survivors that refusals name never lead in a circle", () => {
  const copies = [{}, damaged(3, 1, true), damaged(3, 1), damaged(2, 2), damaged(0, 0)];
  const kinds = [...copies, { ...damaged(3, 1), isLogCut: true }].flatMap((copy) =>
    [8, 9].map((lastLogIndex) => Object.assign({ lastLogIndex }, copy)),
  );
  for (const a of kinds)
    for (const b of kinds)
      for (const c of kinds) {
        const all = [replica("1", a), replica("2", b), replica("3", c)];
        let id: string | undefined = "1";
        for (let i = 0; i < 3 && id !== undefined; i++) id = adviceFor(all[Number(id) - 1]!, all);
        expect(id && all).toBeUndefined();
      }
});

test("[J8] A joint configuration needs witnesses among its outgoing voters too", () => {
  const joint = { members: votersNamed(["1", "2", "3", "4"]), outgoing: ["1", "2", "3"] };
  const own = replica("1", joint);
  expect(hasAllWrites(own, [own, replica("4")])).toBe(false);
  expect(hasAllWrites(own, [own, replica("2")])).toBe(true);
});
