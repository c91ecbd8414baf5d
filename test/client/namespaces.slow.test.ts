/** `quorumkv/namespaces` against a simulated store. */
import { expect, test } from "vitest";
import { Namespaces } from "../../src/client/namespaces.ts";
import { fetchInWorld } from "../cli/cli-in-world.ts";
import { createToken, rootToken, withAccessControl } from "../world/access-control.ts";
import type { GeographySimulation } from "../world/world.ts";

const url = "http://store.test";

type Fault = "loseRequest" | "loseResponse" | "refuse";

const refusal = { code: "unavailable", outcome: "not_applied", retryable: true, detail: "down" };

function connect(world: GeographySimulation, options: { token?: string; retryMs?: number } = {}) {
  const faults: Fault[] = [];
  const fetch = async (target: string, init?: RequestInit): Promise<Response> => {
    const fault = faults.shift();
    if (fault === "refuse") return Response.json(refusal, { status: 503 });
    if (fault === "loseRequest") throw new TypeError("fetch failed");
    const response = await fetchInWorld(world)(target, init);
    if (fault === "loseResponse") throw new TypeError("fetch failed");
    return response;
  };
  const namespaces = new Namespaces(url, { token: rootToken, fetch, warn() {}, ...options });
  return { namespaces, faults };
}

const namesOf = async (namespaces: Namespaces, prefix?: string) =>
  (await namespaces.list({ prefix })).map(({ name }) => name);

test("A namespace is created, configured, listed and deleted", () =>
  withAccessControl(async (world) => {
    const { namespaces } = connect(world);
    expect(await namespaces.create("a", { regions: ["weur"], replicas: 1, history: "1h" })).toEqual(
      {
        name: "a",
        created: true,
        createdAt: expect.any(Number),
        jurisdiction: null,
        replicas: 1,
        regions: ["weur"],
        history: 3600,
        placement: "advise",
      },
    );
    expect(await namespaces.create("a")).toMatchObject({ created: false, history: 3600 });
    await expect(namespaces.create("a", { replicas: 3 })).rejects.toMatchObject({
      code: "membership_conflict",
    });
    expect(await namespaces.configure("a", { history: 60 })).toMatchObject({ history: 60 });
    await namespaces.configure("a", { placement: "auto" });
    expect(await namespaces.get("a")).toMatchObject({ history: 60, placement: "auto" });
    expect(await namespaces.configure("a", { history: "none" })).toMatchObject({ history: null });
    expect(await namesOf(namespaces)).toEqual(["a", "shop"]);
    expect(await namespaces.delete("a")).toEqual({ deleted: true });
    expect(await namespaces.delete("a")).toEqual({ deleted: false });
    expect(await namespaces.get("a")).toBeNull();
    expect(await namespaces.create("a")).toMatchObject({ created: true });
  }));

test("configure creates neither a missing nor a deleted namespace", () =>
  withAccessControl(async (world) => {
    const { namespaces } = connect(world);
    await namespaces.delete("shop");
    for (const name of ["missing", "shop"]) {
      for (const settings of [{ history: "1h" }, { history: null }, { placement: "auto" } as const])
        await expect(namespaces.configure(name, settings)).rejects.toMatchObject({
          code: "namespace_not_found",
          outcome: "not_applied",
        });
      expect(await namespaces.get(name)).toBeNull();
    }
    expect(await namespaces.list()).toEqual([]);
  }));

test.each([
  ["loseResponse", null, null],
  ["loseRequest", true, null],
  ["refuse", true, false],
] as const)("After %s, a retry reports only what is known", (fault, first, second) =>
  withAccessControl(async (world) => {
    const { namespaces, faults } = connect(world);
    for (const created of [first, second]) {
      faults.push(fault);
      expect(await namespaces.create("a", { history: 5 })).toMatchObject({ created, history: 5 });
    }
    for (const deleted of [first, second]) {
      faults.push(fault);
      expect(await namespaces.delete("a")).toEqual({ deleted });
    }
    expect(await namesOf(namespaces)).toEqual(["shop"]);
  }),
);

test("Without retries, a lost response has an unknown outcome", () =>
  withAccessControl(async (world) => {
    const { namespaces, faults } = connect(world, { retryMs: 0 });
    faults.push("loseResponse", "loseResponse");
    const error = { code: "connection_failed", outcome: "unknown" };
    await expect(namespaces.create("a")).rejects.toMatchObject(error);
    await expect(namespaces.delete("a")).rejects.toMatchObject(error);
  }));

test("A binding with a token for a prefix lists all pages of its namespaces", () =>
  withAccessControl(async (world) => {
    const { token } = await createToken(world, { namespaces: ["tenant-*"], can: ["admin"] });
    const binding = {
      fetch(target: string, init?: RequestInit): Promise<Response> {
        const paged = target.replace(/\/ns(\?|$)/, "/ns?limit=2&");
        return fetchInWorld(world)(paged.replace("http://quorumkv", url), init);
      },
    };
    const namespaces = new Namespaces(binding, { token });
    const names = ["tenant-a1", "tenant-a2", "tenant-a3", "tenant-b1", "tenant-b2"];
    for (const name of names) await namespaces.create(name, { replicas: 1 });
    expect(await namesOf(namespaces)).toEqual(names);
    expect(await namesOf(namespaces, "tenant-a")).toEqual(names.slice(0, 3));
    await expect(namespaces.delete("shop")).rejects.toMatchObject({ status: 403 });
  }));

test("Invalid input changes nothing", () =>
  withAccessControl(async (world) => {
    const { namespaces } = connect(world);
    await namespaces.configure("shop", { history: "1h" });
    const calls = [
      ["bad_namespace", () => namespaces.create(undefined as never)],
      ["bad_namespace", () => namespaces.delete("..")],
      ["bad_namespace", () => namespaces.delete("shop/keys/a")],
      ["bad_body", () => namespaces.create("a", { histroy: "1h" } as never)],
      ["bad_body", () => namespaces.configure("shop", { history: Number.NaN })],
      ["bad_parameter", () => namespaces.list("tenant-" as never)],
      ["bad_parameter", () => namespaces.list({ prefx: "tenant-" } as never)],
    ] as const;
    for (const [code, call] of calls)
      await expect(call()).rejects.toMatchObject({ code, outcome: "not_applied" });
    expect(await namesOf(namespaces)).toEqual(["shop"]);
    expect(await namespaces.get("shop")).toMatchObject({ history: 3600 });
  }));

test("The timeout ends a call to a store that does not respond", async () => {
  const namespaces = new Namespaces(url, { fetch: () => new Promise(() => {}) });
  await expect(namespaces.create("a", { timeout: "20ms" })).rejects.toMatchObject({
    code: "timeout",
  });
});
