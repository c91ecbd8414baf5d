import { readFileSync } from "node:fs";
import { SignJWT } from "jose";
import { describe, expect, test } from "vitest";
import { toBytes } from "../../../src/protocol/codec.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import { revocationMs } from "../../world/traffic-tokens.ts";
import type { World } from "../../world/world.ts";

const root = bearer(rootToken);
const signingKey = "k".repeat(40);
const bounded = "/keys/a?consistency=bounded&max_staleness=1h";
const workersKv = "/client/v4/accounts/a/storage/kv/namespaces/shop/values/a";
const revoking = "?confirm=shop";
const keeping = "?confirm=shop&revoke_tokens=false";
const can = ["read", "write", "watch", "admin"];

const inStore = (work: (world: World) => Promise<void>, BATCHERS = "auto") =>
  withAccessControl(work, {
    vars: { SLEEP_AFTER_MS: "1000", KV_TOKEN_KEYS: signingKey, BATCHERS },
    backups: new MemoryBucket().binding,
  });

const tokenFor = async (world: World, ...namespaces: string[]) =>
  bearer((await createToken(world, { namespaces, can })).token);

const signed = async (claims: object = {}) =>
  bearer(
    await new SignJWT({ jti: "own", namespaces: ["shop"], prefixes: [""], can, ...claims })
      .setProtectedHeader({ alg: "HS256" })
      .setExpirationTime(Math.floor(Date.now() / 1000) + 3600)
      .sign(new TextEncoder().encode(signingKey)),
  );

const statusOf = async (world: World, token: object, path = "/keys/a") =>
  (await world.ask("weur", "GET", path, token)).status;

const backUp = async (world: World) =>
  JSON.parse((await world.succeed("enam", "POST", "/backups", root)).text).id;

async function changeOwner(world: World, query: string): Promise<void> {
  await world.succeed("enam", "DELETE", query, root);
  await Promise.all([
    world.succeed("enam", "PUT", "/keys/a", { body: "new", ...root }),
    world.pause(revocationMs),
  ]);
}

/** Returns the problem of a deletion during which the registry is down from the first call that contains `text`. */
async function deleteUntil(world: World, text: string): Promise<object> {
  const registry = world.replicas(systemNamespace);
  world.observeCalls(({ request }) => {
    if (Buffer.from(toBytes(request)).includes(text))
      for (const each of registry) each.strike("dead");
  });
  const failed = await world.ask("enam", "DELETE", revoking, root);
  world.observeCalls(null);
  for (const each of registry) each.strike(null);
  await world.pause(5000);
  return JSON.parse(failed.text);
}

async function expectRefusals(world: World, token: object, more: string[]): Promise<void> {
  const requests = [
    "GET /keys/a",
    "GET /v1/ns/%73hop/keys/a",
    `GET ${bounded}`,
    "GET /replicas/3/keys/a?consistency=any",
    `GET ${workersKv}`,
    "GET /export",
    "GET /watch?wait=0",
    "GET /backups",
    "GET /cluster",
    "POST /locks/b?ttl=10",
    "DELETE /keys/a",
    "DELETE ?confirm=shop",
    ...more,
  ];
  for (const [i, request] of requests.entries()) {
    const [method, path] = request.split(" ");
    // An isolate that has accepted the token, and a new one.
    for (const isolate of [0, i + 1])
      expect((await world.ask("weur", method!, path!, { isolate, ...token })).status, request).toBe(
        401,
      );
  }
  expect((await world.succeed("enam", "GET", "/keys/a", root)).text).toBe("new");
}

describe("a deletion", () => {
  test.each(["off", "on"])("leaves a token that reaches nothing, with batchers %s", (batchers) =>
    inStore(async (world) => {
      const tenant = await tokenFor(world, "shop");
      const earlier = await backUp(world);
      for (const path of [bounded, workersKv])
        expect(await statusOf(world, tenant, path)).toBe(200);
      await changeOwner(world, revoking);
      const files = [earlier, await backUp(world)].map((id) => `GET /backups/${id}/0001.ndjson.gz`);
      await expectRefusals(world, tenant, [...files, "GET /v1/ns", "GET /v1/status"]);
      expect(await statusOf(world, await tokenFor(world, "shop"))).toBe(200);
    }, batchers),
  );

  test("takes one name from a token, which keeps its other names", () =>
    inStore(async (world) => {
      const both = await tokenFor(world, "shop", "other");
      await changeOwner(world, revoking);
      await world.succeed("weur", "PUT", "/v1/ns/other/keys/a", { body: "1", ...both });
      await expectRefusals(world, both, [
        `POST /v1/ns/other/import?replace&restore=r&piece=1&backup=shop/${await backUp(world)}`,
        "GET /metrics?ns=shop",
      ]);
      for (const path of ["/v1/ns", "/v1/backups", "/v1/status"])
        expect((await world.succeed("weur", "GET", path, both)).text).not.toContain("shop");
    }));

  test("ends a stream that waits for a namespace that was never created", () =>
    inStore(async (world) => {
      const tenant = await tokenFor(world, "unused");
      const { body } = await world.fetch("weur", "GET", "/v1/ns/unused/watch", tenant);
      let isOpen = true;
      void body!.pipeTo(new WritableStream()).finally(() => (isOpen = false));
      await world.pause(1000);
      expect(isOpen).toBe(true);
      const { status, text } = await world.ask(
        "enam",
        "DELETE",
        "/v1/ns/unused?confirm=unused&revoke_tokens",
        root,
      );
      expect([status, JSON.parse(text).outcome]).toEqual([404, "applied"]);
      await world.pause(revocationMs);
      expect(isOpen).toBe(false);
    }));

  test("revokes on request after a deletion that has kept the tokens, and for the namespace's own administrator", () =>
    inStore(async (world) => {
      const tenant = await tokenFor(world, "shop");
      await backUp(world);
      await world.succeed("enam", "DELETE", keeping, tenant);
      await world.succeed("enam", "DELETE", `${revoking}&revoke_tokens=true&backups=true`, tenant);
      expect((await world.ask("enam", "PUT", "", tenant)).status).toBe(401);
    }));

  test("lets tokens stay revoked after one that keeps them, and after the loss of all replicas", () =>
    inStore(async (world) => {
      const first = await tokenFor(world, "shop");
      await changeOwner(world, revoking);
      const second = await tokenFor(world, "shop");
      await changeOwner(world, keeping);
      expect([await statusOf(world, first), await statusOf(world, second)]).toEqual([401, 200]);
      await world.pause(120_000);
      for (const id of ["1", "2", "3"]) world.wipe(id);
      await world.ask("enam", "DELETE", keeping, { isolate: 1, ...root });
      await world.succeed("enam", "PUT", "/keys/a", { body: "third", isolate: 2, ...root });
      await world.pause(revocationMs);
      expect(await statusOf(world, first)).toBe(401);
      const read = await world.succeed("weur", "GET", "/keys/a?consistency=any", {
        isolate: 3,
        ...second,
      });
      expect(read.headers.get("KV-Consistency")).toBe("any");
      expect((await world.succeed("weur", "GET", "/watch?from=0&wait=0", second)).text).toContain(
        "third",
      );
    }));

  test("deletes nothing if it cannot store its revocation", () =>
    inStore(async (world) => {
      const tenant = await tokenFor(world, "shop");
      expect(await deleteUntil(world, "revokedMs")).toMatchObject({
        status: 503,
        outcome: "not_applied",
      });
      expect(await statusOf(world, tenant)).toBe(200);
      await world.succeed("enam", "DELETE", revoking, root);
      expect((await world.ask("enam", "GET", "/keys/a", tenant)).status).toBe(401);
    }));

  test("revokes a token with the claims of the manual's example", () =>
    inStore(async (world) => {
      const page = readFileSync("docs/guides/access-control.md", "utf8");
      const claims = JSON.parse(/^\{"jti".*/m.exec(page)![0]);
      // The example's token was created an hour before it expires.
      const created_ms = Date.now() + 3_600_000 + claims.created_ms - claims.exp * 1000;
      const token = await signed({ ...claims, created_ms });
      expect(await statusOf(world, token, "/keys/cart/1")).toBe(404);
      await changeOwner(world, revoking);
      expect(await statusOf(world, token, "/keys/cart/1")).toBe(401);
    }));

  test("spares wildcards, but no token without created_ms", () =>
    inStore(async (world) => {
      const tokens = [
        await tokenFor(world, "*", "shop"),
        await tokenFor(world, "sh*"),
        await signed(),
        await signed({ created_ms: Date.now() }),
      ];
      await changeOwner(world, revoking);
      expect(await Promise.all(tokens.map((each) => statusOf(world, each, bounded)))).toEqual([
        200, 200, 401, 401,
      ]);
    }));
});

test("A created_ms that is older than any token, as if in seconds, opens no backup of an earlier owner", () =>
  inStore(async (world) => {
    const id = await backUp(world);
    await changeOwner(world, keeping);
    const token = await signed({ can: ["read"], created_ms: Date.now() - 400 * 86_400_000 });
    expect(await statusOf(world, token, `/backups/${id}`)).toBe(404);
  }));

test("A revocation after the deletion leaves a backup to the readers of its time", () =>
  inStore(async (world) => {
    const reader = bearer((await createToken(world, { namespaces: ["sh*"], can: ["read"] })).token);
    const id = await backUp(world);
    await world.succeed("enam", "DELETE", keeping, root);
    await world.ask("enam", "DELETE", "?confirm=shop&revoke_tokens=true", root);
    await world.pause(revocationMs);
    expect(await statusOf(world, reader, `/backups/${id}`)).toBe(200);
    expect(await statusOf(world, await tokenFor(world, "shop"), `/backups/${id}`)).toBe(404);
  }));

test.each([
  ["one name", (world: World) => tokenFor(world, "shop")],
  ["two names", (world: World) => tokenFor(world, "other", "shop")],
  ["a wildcard", (world: World) => tokenFor(world, "sh*")],
  ["no created_ms", () => signed()],
])("A stale replica or cache shows no earlier owner to a token with %s", (_, newToken) =>
  inStore(async (world) => {
    await world.succeed("enam", "PUT", "/keys/a", { body: "secret", ...root });
    await world.pause(15_000);
    await world.succeed("weur", "GET", bounded, root);
    for (const peer of ["1", "2"]) world.cut(peer, "3");
    await changeOwner(world, keeping);
    const { headers } = await newToken(world);
    const requests = [
      [bounded, {}],
      ["/keys/a?consistency=any", {}],
      ["/keys/a", { "KV-Consistency": "session" }],
      ["/keys?values=true&consistency=any", {}],
      ["/keys?values=true&consistency=any", { Accept: "application/x-ndjson" }],
      ["/export?consistency=any", {}],
    ] as const;
    for (const [isolate, [path, more]] of requests.entries()) {
      const init = { isolate, headers: { ...headers, ...more } };
      expect((await world.succeed("weur", "GET", path, init)).text, path).toContain("new");
    }
  }),
);

test.each(["", "/keys/b"])("PUT shop%s records an interrupted deletion", (path) =>
  inStore(async (world) => {
    await world.succeed("weur", "GET", bounded, root);
    const failed = await deleteUntil(world, "deleteNamespace");
    expect(failed).toMatchObject({
      outcome: "applied",
      detail: expect.stringContaining("send the request again"),
    });
    await world.succeed("enam", "PUT", path, { isolate: 1, ...root });
    await world.pause(revocationMs);
    expect(await statusOf(world, await tokenFor(world, "shop"), bounded)).toBe(404);
  }),
);

test("Visitors with new tokens share the cache", () =>
  inStore(async (world) => {
    await changeOwner(world, revoking);
    await world.succeed("oc", "GET", bounded, root);
    for (let visitor = 0; visitor < 10; visitor++) {
      await world.pause(3000);
      const { headers } = await world.succeed("oc", "GET", bounded, await tokenFor(world, "shop"));
      expect(headers.get("KV-Cache")).toBe("hit");
    }
  }));

test("An isolate keeps the checks of 100 tokens, and one check of a wildcard serves all its tenants", () =>
  inStore(async (world) => {
    await world.succeed("enam", "PUT", "/v1/ns/shed/keys/a", { body: "1", ...root });
    const tokens = [await tokenFor(world, "sh*")];
    while (tokens.length < 100) tokens.push(await tokenFor(world, "shop"));
    const useAll = async () =>
      new Set(await Promise.all(tokens.map((each) => statusOf(world, each))));
    await useAll();
    for (const id of ["1", "2", "3"]) world.replica(id, systemNamespace).strike("dead");
    expect(await useAll()).toEqual(new Set([200]));
    expect(await statusOf(world, tokens[0]!, "/v1/ns/shed/keys/a")).toBe(200);
  }));
