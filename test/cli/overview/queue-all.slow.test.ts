/** `quorumkv queue list --all`. */
import { expect, test } from "vitest";
import { Tenants } from "../../world/tenants.ts";

const letter = JSON.stringify({ data: 1, attempts: 5, error: "refused" });

test("--all --check finds a dead letter or an old job in any namespace", () =>
  new Tenants({}).run(["a", "b", "c"], async (store) => {
    expect(await store.cli("queue list --all --check")).toMatchObject({
      code: 0,
      stdout: "",
      stderr: expect.stringContaining("no queue with jobs or dead letters in 3 namespaces"),
    });
    await store.send("PUT", "/v1/ns/b/keys/hooks:dead/x", letter);
    const dead = await store.cli("queue --all --check");
    expect(dead.code).toBe(6);
    expect(dead.stdout).toMatch(/^namespace +queue .*\nb +hooks +0 +- +0 +1 +-\n$/);
    expect(dead.stderr).toContain("the queue hooks in the namespace b has 1 dead letter");
    await store.send("PUT", "/v1/ns/c/keys/mails:due/000000000000001/new/x", "");
    await store.world.pause(400_000);
    const old = await store.cli("queue list --all --check");
    expect(old.code).toBe(1);
    expect(old.stderr).toContain("the queue mails in the namespace c has a job that has been due");
    expect((await store.cli("queue list --all")).code).toBe(0);
    expect((await store.cli("queue list --all --check --prefix a")).code).toBe(0);
    const named = await store.cli("queue list hooks --all --check --json");
    expect([named.code, JSON.parse(named.stdout)]).toMatchObject([
      6,
      { queues: [{ namespace: "b", name: "hooks", dead: 1 }], complete: true, failed: [] },
    ]);
    for (const [line, code] of [
      ["--all --prefix x", 3],
      ["--prefix a", 2],
      ["--all --namespace a", 2],
    ] as const)
      expect((await store.cli(`queue list ${line}`)).code, line).toBe(code);
  }));

test("--all goes on after a namespace that it cannot read, and fails", () =>
  new Tenants({}).run(["a", "b"], async (store) => {
    await store.send("PUT", "/v1/ns/b/keys/hooks:dead/x", letter);
    const problem = {
      code: "forbidden",
      outcome: "not_applied",
      detail: "no\u001B[2J",
      retryable: false,
    };
    const headers = { "Content-Type": "application/problem+json" };
    const fetch = async (url: string, init?: RequestInit): Promise<Response> =>
      url.includes("/ns/a/")
        ? Response.json(problem, { status: 403, headers })
        : store.fetch(url, init);
    const { code, stdout, stderr } = await store.cli("queue list --all", { fetch });
    expect([code, stdout]).toEqual([1, expect.stringMatching(/\nb +hooks/)]);
    expect(stderr).toContain("cannot read the namespace a: ");
    expect(stderr).not.toContain("\u001B");
  }));
