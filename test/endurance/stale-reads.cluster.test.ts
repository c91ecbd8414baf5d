// @module-tag long
/** Torture run: it must notice reads that no other voter has confirmed. */
import { expect, test } from "vitest";
import { mutantsNamed } from "../mutants/mutants.ts";
import { faultPlanOf } from "../torture/families.ts";
import { torture } from "../torture/run.ts";

const findings = /No order of the operations|Revisions contradict/;

/** Returns what a run finds wrong. */
async function run(mutantName: string | null, seed: number): Promise<string> {
  const { verdict, complaints } = await torture({
    replicas: 3,
    clients: 12,
    // Enough for a few depositions, nearly each of which shows the mistake.
    seconds: 12,
    plan: faultPlanOf("deposed"),
    history: null,
    mutant: mutantName === null ? null : mutantsNamed(mutantName)[0]!,
    log: () => {},
    seed,
  });
  return verdict.type === "violation" ? verdict.explanation : complaints.join("\n");
}

test.each(["read-without-confirmation", "confirmation-reused"])("%s is caught", async (name) => {
  let found = "";
  for (let seed = 1; seed <= 4 && found === ""; seed++) found = await run(name, seed);
  expect(found).toMatch(findings);
});

test("the unchanged code passes the same run", async () => {
  expect(await run(null, 1)).not.toMatch(findings);
});
