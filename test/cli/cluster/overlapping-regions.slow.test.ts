/** Cloudflare creates the objects for `sam` in `enam`. Each command that takes regions must know that. */
import { expect, test } from "vitest";
import { Tenants } from "../../world/tenants.ts";

const warning = /the replicas in (sam and enam|enam and sam) can share a region/;

test("ns create warns of a hidden majority in one region, and its advice leads to a remedy", () =>
  new Tenants().run([], async (store) => {
    const { code, stderr } = await store.cli("ns create shop --regions sam,enam,weur");
    expect([code, stderr]).toEqual([0, expect.stringMatching(warning)]);
    const status = await store.cli(/`quorumkv (.*)`/.exec(stderr)![1]!);
    expect(status.stderr).toMatch(/fail together; run `quorumkv cluster /);
    const five = await store.cli("ns create five --replicas 5 --regions sam,enam,weur,wnam,oc");
    expect(five).toMatchObject({ code: 0, stderr: "" });
  }));

test("cluster add warns of a hidden majority in one region", () =>
  new Tenants().run([], async (store) => {
    expect((await store.cli("ns create shop --regions enam,weur,oc")).stderr).toBe("");
    const { stderr } = await store.cli("cluster add -n shop --replaces 1000 --region sam");
    expect(stderr).toMatch(warning);
  }));

test("replace-region prefers a separate region, and warns if it has none", () =>
  new Tenants().run([], async (store) => {
    await store.cli("ns create shop --regions enam,weur,oc");
    const plan = (to: string) => store.cli(`cluster replace-region oc --to ${to} --dry-run`);
    expect((await plan("sam")).stderr).toContain("would not survive the loss of enam");
    expect((await plan("sam,wnam")).stdout).toContain("by one in wnam");
  }));
