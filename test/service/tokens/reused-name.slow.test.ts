/** A name gets its next owner at once, while isolates still have fresh proofs for the tokens of the earlier one. */
import { describe, expect, test } from "vitest";
import { Namespaces } from "../../../src/client/namespaces.ts";
import { createApp } from "../../../src/edge/app.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { maxProofAgeMs, systemNamespace } from "../../../src/protocol/limits.ts";
import { Replica } from "../../../src/worker.ts";
import { fetchInWorld, runInWorld } from "../../cli/cli-in-world.ts";
import { readOperations } from "../../edge/access/sample-requests.ts";
import { loadRecordedCode } from "../../fixtures/recorded-code.ts";
import { previousRelease } from "../../support/clusters/rolling-cluster.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import type { OtherWorker, World, WorldOptions } from "../../world/world.ts";

const root = bearer(rootToken);
const secret = "of the next owner";

const inStore = (
  work: (world: World) => Promise<void>,
  { vars, ...more }: Partial<WorldOptions> = {},
) =>
  withAccessControl(work, {
    vars: { SLEEP_AFTER_MS: "1000", ...vars },
    backups: new MemoryBucket().binding,
    ...more,
  });

async function newToken(world: World) {
  const token = bearer(
    (await createToken(world, { can: ["read", "write", "watch", "admin"] })).token,
  );
  // The store's first check of a token writes to the registry, so its isolate keeps no proof.
  await world.ask("oc", "GET", "/v1/ns", token);
  await world.pause(2000);
  return token;
}

async function changeOwner(world: World, query = ""): Promise<void> {
  await world.succeed("enam", "DELETE", `?confirm=shop${query}`, root);
  await world.succeed("enam", "PUT", "/keys/a", { body: secret, ...root });
}

const revisionOf = async (world: World) =>
  (await world.succeed("enam", "GET", "/keys", root)).headers.get("KV-Revision");

/** Kills the registry with the first call that contains `text`. Returns a function that brings it back. */
function killRegistryAt(world: World, text: string): () => Promise<void> {
  const strike = (fault: "dead" | null): void => {
    for (const each of world.replicas(systemNamespace)) each.strike(fault);
  };
  world.observeCalls(({ request }) => {
    if (Buffer.from(toBytes(request)).includes(text)) strike("dead");
  });
  return async () => {
    world.observeCalls(null);
    strike(null);
  };
}

describe.each(["off", "on"])("With batchers %s", (BATCHERS) => {
  const take = '{"then":[{"op":"get","key":"a"},{"op":"delete","key":"a"}]}';
  const file =
    '{"format":"quorumkv-export","version":1,"namespace":"shop","revision":1}\n{"key":"a","value":"changed"}\n{"done":true,"count":1,"revision":1}\n';
  const requests: readonly (readonly [line: string, body?: string, headers?: object])[] = [
    ["GET /keys/a"],
    ["GET /keys/a?consistency=any"],
    ["GET /keys/a?consistency=bounded&max_staleness=100ms"],
    ["GET /keys?values=true", undefined, { Accept: "application/x-ndjson" }],
    ["GET /client/v4/accounts/a/storage/kv/namespaces/shop/values/a"],
    ["GET /export"],
    ["GET /watch?from=0&wait=0"],
    ["GET /watch?wait=0"],
    ["GET /watch"],
    ["GET /cluster/top"],
    ["GET /metrics?ns=shop"],
    ["GET /metrics"],
    ["GET /v1/status?count=true"],
    ["GET /backups"],
    ["PUT /keys/a", "changed"],
    ["PUT /keys/a?time_floor=NOW", "changed", { "KV-Request-Id": "one" }],
    ["PUT /keys/a?retry_floor=SEQUENCE", "changed", { "KV-Request-Id": "two" }],
    ["PUT /keys/a", "changed", { "Idempotency-Key": "three" }],
    ["PUT /keys/large", "v".repeat(1_100_000)],
    ["PUT /client/v4/accounts/a/storage/kv/namespaces/shop/values/a", "changed"],
    ["POST /txn", take],
    ["POST /locks/b?ttl=10"],
    ["DELETE /locks/held?token=HELD"],
    ["PUT /locks/held?token=HELD"],
    ["POST /import?overwrite", file],
    ["POST /import?replace", file],
    ["PUT /history?keep=1h"],
    ["PUT ", '{"history":"1h"}'],
    ["DELETE /keys?prefix=a"],
    ["DELETE ?confirm=shop"],
  ];

  test("a token of the earlier owner neither reads nor writes, at isolates that have not heard of the deletion", () =>
    inStore(
      async (world) => {
        const former = await newToken(world);
        const startMs = Date.now();
        await Promise.all(
          requests.map((_, isolate) =>
            world.succeed("weur", "GET", "/keys/a", { isolate, ...former }),
          ),
        );
        await changeOwner(world);
        const lock = await world.succeed("enam", "POST", "/locks/held?ttl=60", root);
        const written = await world.succeed("enam", "PUT", "/keys/a", {
          body: secret,
          headers: { ...root.headers, "KV-Request-Id": "own" },
        });
        await world.pause(500);
        const responses = await Promise.all(
          requests.map(async ([line, body, more], isolate) => {
            const [method, path] = line
              .replace("NOW", String(Date.now() - 250))
              .replace("HELD", String(JSON.parse(lock.text).token))
              .replace("SEQUENCE", written.headers.get("KV-Sequence")!)
              .split(" ");
            const init = { isolate, body, headers: { ...former.headers, ...more } };
            return [line, (await world.ask("weur", method!, path!, init)).status];
          }),
        );
        expect(Date.now() - startMs).toBeLessThan(maxProofAgeMs - 1000);
        // The outcome of a retry is unknown.
        expect(responses).toEqual(
          requests.map(([line]) => [line, line.includes("retry") ? 500 : 401]),
        );
        expect(await revisionOf(world)).toBe(written.headers.get("KV-Revision"));
      },
      { vars: { BATCHERS } },
    ));

  test("a token that the deletion has kept writes once at such an isolate, with the floor of its client", () =>
    inStore(
      async (world) => {
        const kept = await newToken(world);
        await world.succeed("weur", "GET", "/keys/a", kept);
        await changeOwner(world, "&revoke_tokens=false");
        await world.pause(1000);
        const init = {
          body: '{"then":[{"op":"increment","key":"n"}]}',
          headers: { ...kept.headers, "KV-Request-Id": "one" },
        };
        await world.succeed("weur", "POST", `/txn?time_floor=${Date.now() - 250}`, init);
        expect((await world.succeed("weur", "GET", "/keys/n", kept)).text).toBe("1");
      },
      { vars: { BATCHERS } },
    ));
});

test("No operation on the namespace serves a token of the earlier owner", async () => {
  // The sample of an import has no keys, so it calls no replica.
  const operations = (await readOperations()).filter(
    ({ id, path }) => path.startsWith("/v1/ns/NS") && id !== "import",
  );
  await inStore(async (world) => {
    const former = await newToken(world);
    await Promise.all(
      operations.map((_, isolate) =>
        world.succeed("enam", "GET", "/cluster/members", { isolate: isolate + 1, ...former }),
      ),
    );
    await changeOwner(world);
    const served = await Promise.all(
      operations.map(async ({ id, method, path, body }, i) => {
        // The short timeout of some samples could end before a replica has responded.
        const target = path.replaceAll("NS", "shop").replace(/timeout=\d+/, "timeout=5000");
        const init = { isolate: i + 1, body, ...former };
        const { status, text } = await world.ask("enam", method.toUpperCase(), target, init);
        return status === 401 ? [] : [`${id}: ${status} ${text}`];
      }),
    );
    expect(served.flat()).toEqual([]);
  });
});

test("A new isolate hides a read from a token that an outdated follower of the registry accepts", () =>
  inStore(async (world) => {
    const former = await newToken(world);
    await world.succeed("weur", "GET", "/keys/a", former);
    world.degrade({ from: "enam", to: "weur", callers: "objects", kind: "latency", degree: 3000 });
    await changeOwner(world);
    const { status, text } = await world.ask("weur", "GET", "/keys/a", { isolate: 1, ...former });
    expect([status, text.includes(secret)]).toEqual([401, false]);
  }));

test("A monitor of two names goes on with the other one", () =>
  inStore(async (world) => {
    await world.succeed("enam", "PUT", "/v1/ns/other", root);
    const scope = { namespaces: ["shop", "other"], can: ["monitor"] };
    const monitor = bearer((await createToken(world, scope)).token);
    const listed = async () =>
      JSON.parse((await world.succeed("weur", "GET", "/v1/status", monitor)).text).namespaces;
    expect(await listed()).toMatchObject([{ name: "other" }, { name: "shop" }]);
    await changeOwner(world);
    expect(await listed()).toMatchObject([{ name: "other" }]);
  }));

test("The next owner's requests take no more calls than those in a new namespace", () =>
  inStore(async (world) => {
    async function countCalls(isolate: number): Promise<number> {
      const init = { isolate, ...(await newToken(world)) };
      await world.pause(60_000);
      let calls = 0;
      world.observeCalls(({ request }) => {
        if (Buffer.from(toBytes(request)).includes("edgeBootstraps")) calls++;
      });
      for (const method of ["GET", "PUT", "GET", "PUT"])
        await world.succeed("enam", method, "/keys/a", init);
      world.observeCalls(null);
      return calls;
    }
    const first = await countCalls(1);
    await changeOwner(world);
    expect(first).toBeGreaterThan(4);
    expect(await countCalls(2)).toBeLessThanOrEqual(first);
  }));

describe("A deletion", () => {
  test("that is interrupted after its commit has revoked the tokens", () =>
    inStore(async (world) => {
      const former = await newToken(world);
      const revive = killRegistryAt(world, "deleteNamespace");
      expect((await world.ask("enam", "DELETE", "?confirm=shop", root)).status).toBe(503);
      await revive();
      await world.pause(5000);
      // An administrator would create the namespace again.
      expect((await world.ask("weur", "PUT", "/keys/a", former)).status).toBe(401);
      await world.succeed("enam", "PUT", "/keys/a", { body: secret, isolate: 1, ...root });
      expect((await world.ask("oc", "GET", "/keys/a", former)).status).toBe(401);
      await world.succeed("oc", "GET", "/keys/a", await newToken(world));
    }));

  test("that fails before its commit revokes nothing, also if a later one keeps the tokens", () =>
    inStore(async (world) => {
      const token = await newToken(world);
      const strike = (fault: "dead" | null): void => {
        for (const each of world.replicas()) each.strike(fault);
      };
      world.observeCalls(({ request }) => {
        if (Buffer.from(toBytes(request)).includes("planned")) strike("dead");
      });
      expect((await world.ask("enam", "DELETE", "?confirm=shop", token)).status).toBe(500);
      world.observeCalls(null);
      strike(null);
      await world.pause(15_000);
      expect((await world.succeed("weur", "GET", "/keys/a", token)).text).toBe("1");
      await changeOwner(world, "&revoke_tokens=false");
      await world.succeed("oc", "GET", "/keys/a", token);
    }));

  test("that finds nothing to delete leaves the tokens of the next owner alone", () =>
    inStore(async (world) => {
      await world.succeed("enam", "DELETE", "?confirm=shop", root);
      const { token } = await createToken(world, { namespaces: ["shop", "new"], can: ["admin"] });
      for (const name of ["shop", "new"]) {
        const path = `/v1/ns/${name}`;
        expect((await world.ask("enam", "DELETE", `${path}?confirm=${name}`, root)).status).toBe(
          404,
        );
        await world.succeed("weur", "PUT", path, bearer(token));
      }
    }));

  test("through the API of Workers KV revokes the tokens", () =>
    inStore(async (world) => {
      const former = await newToken(world);
      await world.succeed(
        "enam",
        "DELETE",
        "/client/v4/accounts/a/storage/kv/namespaces/shop",
        root,
      );
      expect((await world.ask("weur", "PUT", "/keys/a", former)).status).toBe(401);
    }));
});

describe(`Beside release ${previousRelease}`, async () => {
  const old = await loadRecordedCode(previousRelease);
  const app = createApp();
  const withObjects = (isOld: (name: string) => boolean): OtherWorker => {
    function objectClass(ctx: DurableObjectState, env: never): Replica {
      return new (isOld(ctx.id.name!) ? old.Replica : Replica)(ctx, env);
    }
    return { fetch: app.fetch, objectClass } as unknown as OtherWorker;
  };

  test.each(["client", "CLI"])("the %s revokes the tokens at an old store", (program) =>
    inStore(
      async (world) => {
        const former = await newToken(world);
        const fetch = fetchInWorld(world);
        if (program === "CLI") await runInWorld(world, "ns delete shop --yes");
        else
          await new Namespaces("http://store.test", { token: rootToken, fetch }).delete("shop", {
            revokeTokens: true,
          });
        await world.succeed("enam", "PUT", "/keys/a", { body: secret, ...root });
        expect((await world.ask("oc", "GET", "/keys/a", former)).status).toBe(401);
      },
      { worker: { fetch: old.default.fetch, objectClass: old.Replica } as OtherWorker },
    ),
  );

  test("an old batcher passes on the refusal", () =>
    inStore(
      async (world) => {
        const former = await newToken(world);
        await world.succeed("weur", "PUT", "/keys/a", former);
        await changeOwner(world);
        await world.pause(500);
        const init = { headers: { ...former.headers, "KV-Request-Id": "one" } };
        const path = `/keys/a?time_floor=${Date.now() - 250}`;
        expect((await world.ask("weur", "PUT", path, init)).status).toBe(401);
      },
      { vars: { BATCHERS: "on" }, worker: withObjects((name) => !/\/\d+$/.test(name)) },
    ));

  test("an old leader executes the writes of a token, and new followers reach the same state", () =>
    inStore(
      async (world) => {
        await world.succeed("weur", "PUT", "/keys/a", { body: "2", ...(await newToken(world)) });
        await world.pause(5000);
        const { text } = await world.succeed("enam", "GET", "/cluster", root);
        expect(JSON.parse(text)).toMatchObject({ leader: "1", warnings: [] });
        expect(
          (await world.succeed("weur", "GET", "/replicas/3/keys/a?consistency=any", root)).text,
        ).toBe("2");
      },
      { worker: withObjects((name) => name.endsWith("/1")) },
    ));
});
