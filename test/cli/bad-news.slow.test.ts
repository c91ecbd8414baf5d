/** No command ends quietly if the user's aim was not reached. */
import { SignJWT } from "jose";
import { describe, expect, test } from "vitest";
import { bearer, createToken, rootToken, withAccessControl } from "../world/access-control.ts";
import type { World } from "../world/world.ts";
import { fetchInWorld, runInWorld as run } from "./cli-in-world.ts";
import { storeLine } from "./cli-under-test.ts";

const kill = (world: World, ...ids: readonly string[]): void =>
  ids.forEach((id) => world.replica(id).strike("dead"));

/** The first line of the status, its exit code, and the exit code with `--check`. */
async function verdict(world: World): Promise<readonly unknown[]> {
  const checked = await run(world, "cluster status --check");
  const { code, stdout } = await run(world, "cluster status");
  return [stdout.split("\n")[0], code, checked.code];
}

describe("cluster status", () => {
  test("begins with the health, which only --check makes the exit code", () =>
    withAccessControl(async (world) => {
      await world.pause(1000);
      expect(await verdict(world)).toEqual([
        "Healthy: 3 of 3 replicas respond, and the namespace survives the loss of 1.",
        0,
        0,
      ]);
      // The leader is lost, so --check has to wait for an election.
      kill(world, "1");
      expect(await verdict(world)).toEqual([
        "Survives no further failure: 2 of 3 replicas respond, and another loss would stop all writes.",
        0,
        6,
      ]);
      kill(world, "2");
      const summary = "Writes fail until a majority is back: 1 of 3 replicas respond.";
      expect(await verdict(world)).toEqual([summary, 0, 1]);
      const { stderr } = await run(world, "cluster status");
      expect(stderr).toContain("warning: replica 2 does not respond");
      expect(stderr).toContain("reads at the default consistency level fail too");
      const { stdout, code } = await run(world, "cluster status --json --check");
      expect([code, JSON.parse(stdout)]).toMatchObject([
        1,
        { namespace: "shop", health: "no_majority", summary },
      ]);
      expect(JSON.parse(stdout).warnings[0].detail).toMatch(/^replica 1 does not respond;/);
    }));

  test("says that writes fail if the replicas respond but cannot reach each other", () =>
    withAccessControl(async (world) => {
      for (const a of "123")
        for (const b of "123") world.links.set(`shop/${a} shop/${b}`, "request");
      await world.pause(10_000);
      expect(await verdict(world)).toEqual([
        "Writes fail until an election succeeds: 3 of 3 replicas respond, but none leads.",
        0,
        1,
      ]);
    }));

  test("does not count a new member that has no vote", () =>
    withAccessControl(async (world) => {
      for (const id of "123") world.links.set(`shop/${id} shop/4`, "request");
      expect((await run(world, "cluster add --region weur")).stderr).toContain(
        "it is complete when `quorumkv cluster members -n shop` shows replica 4 as a voter",
      );
      kill(world, "3");
      expect(await verdict(world)).toEqual([
        expect.stringContaining("2 of 3 replicas respond"),
        0,
        6,
      ]);
    }));
});

describe("A change of the members warns if no further failure is survived", () => {
  const warning = "quorumkv: warning: the namespace shop now survives no further failure: ";

  test("after the removal of one of three, but not of one of four", () =>
    withAccessControl(async (world) => {
      expect(await run(world, "cluster add --region weur")).toMatchObject({ code: 0, stderr: "" });
      expect(await run(world, "cluster remove 4")).toMatchObject({ code: 0, stderr: storeLine });
      expect(await run(world, "cluster remove 3 --json")).toMatchObject({
        code: 0,
        stderr: `${storeLine}${warning}it has only 2 replicas, and needs 3 to survive one. Add a replica with \`quorumkv cluster add -n shop --region REGION\`\n`,
      });
      expect(await verdict(world)).toEqual([expect.stringContaining("has only 2 replicas"), 0, 6]);
    }));

  test("if a lost replica remains a member", () =>
    withAccessControl(async (world) => {
      kill(world, "3");
      expect((await run(world, "cluster add --region weur")).stderr).toContain(
        "only 3 of its 4 replicas respond",
      );
      expect(await run(world, "cluster remove 2")).toMatchObject({
        code: 0,
        stderr: `${storeLine}${warning}only 2 of its 3 replicas respond. If replica 3 is lost, replace it with \`quorumkv cluster add -n shop --replaces 3\`\n`,
      });
    }));

  test("after a rebuild", () =>
    withAccessControl(async (world) => {
      kill(world, "2", "3");
      await world.pause(10_000);
      const confirm = "I accept that acknowledged writes may be lost";
      const args = ["cluster", "rebuild", "--survivor", "1", "--lost", "2,3", "--confirm", confirm];
      expect(await run(world, args)).toMatchObject({
        code: 0,
        stderr: expect.stringContaining(`${warning}it has only 1 replica,`),
      });
    }));
});

describe("token revoke", () => {
  async function works(world: World, token: string): Promise<boolean> {
    await world.pause(10_000);
    return (await world.ask("enam", "GET", "/keys/a", bearer(token))).status === 200;
  }

  const sign = (claims: object, key: string): Promise<string> =>
    new SignJWT({
      namespaces: ["shop"],
      prefixes: [""],
      can: ["read"],
      exp: Math.floor(Date.now() / 1000) + 3600,
      ...claims,
    })
      .setProtectedHeader({ alg: "HS256" })
      .sign(new TextEncoder().encode(key));

  test("accepts the id or the token, also from standard input, and confirms", () =>
    withAccessControl(async (world) => {
      for (const revoke of [
        ({ id }) => run(world, `token revoke ${id}`),
        ({ token }) => run(world, `token revoke ${token}`),
        ({ token }) => run(world, "token revoke -", { stdin: [`${token}\r\n`] }),
        ({ token }) => run(world, "token revoke -", { stdin: [token], terminals: ["stdin"] }),
      ] satisfies ((created: { id: string; token: string }) => unknown)[]) {
        const created = await createToken(world);
        const { code, stdout, stderr } = await revoke(created);
        expect([code, stdout, stderr.replace("quorumkv: paste the token or its id: ", "")]).toEqual(
          [0, "", `quorumkv: revoked the token ${created.id}: it stops working within 10 s\n`],
        );
        expect(await works(world, created.token)).toBe(false);
      }
    }));

  test("refuses an id that the store cannot have created, and warns about one that it cannot check", () =>
    withAccessControl(async (world) => {
      const { id, token } = await createToken(world);
      for (const wrong of [
        "oops",
        // The middle is the JSON {} in Base64, as in a token.
        "user.e30.1",
        id.slice(0, -1) + (id.endsWith("0") ? "1" : "0"),
        id.slice(0, -1),
      ]) {
        const { code, stderr } = await run(world, `token revoke ${wrong}`);
        expect([code, stderr]).toEqual([2, expect.stringContaining("nothing was revoked")]);
      }
      expect(await works(world, token)).toBe(true);
      const old = await run(world, "token revoke 0b8e4c6e-6a5a-4a39-8f0c-3d1f4f0c9b52 --json");
      expect([old.code, JSON.parse(old.stdout).warning]).toEqual([
        0,
        expect.stringContaining("has no checksum"),
      ]);
    }));

  test("warns about such an id if a backend can sign tokens", () =>
    withAccessControl(
      async (world) => {
        const { code, stderr } = await run(world, "token revoke oops");
        expect(code).toBe(0);
        expect(stderr).toMatch("warning: the store cannot have created a token with the id oops.");
        expect(stderr).not.toContain("revoked the token");
      },
      { vars: { KV_TOKEN_KEYS: "k".repeat(40) } },
    ));

  test("revokes a token whose own requests fail, and no text that may be a root token", () =>
    withAccessControl(async (world) => {
      const { token } = await createToken(world);
      const limited = {
        code: "rate_limited",
        detail: "too many",
        outcome: "not_applied",
        retryable: false,
      };
      const fetch = async (url: string, init?: RequestInit) =>
        init?.method === "GET"
          ? Response.json(limited, { status: 429 })
          : fetchInWorld(world)(url, init);
      expect((await run(world, `token revoke ${rootToken}`, { fetch })).code).toBe(1);
      expect((await run(world, `token revoke ${token}`, { fetch })).code).toBe(0);
      expect(await works(world, token)).toBe(false);
    }));

  test("says that a token has expired", () =>
    withAccessControl(async (world) => {
      const { id, token } = await createToken(world, { ttl: "5s" });
      await world.pause(10_000);
      for (const text of [id, token]) {
        expect(await run(world, `token revoke ${text}`)).toMatchObject({
          code: 0,
          stderr: expect.stringMatching(
            `^quorumkv: the token ${id} had already expired at \\S+\n$`,
          ),
        });
      }
    }));

  const key = "k".repeat(40);

  test("tells self-signed tokens from those of another store, and from those without an id", () =>
    withAccessControl(
      async (world) => {
        const own = await sign({ jti: "ann-1" }, key);
        expect(await works(world, own)).toBe(true);
        expect((await run(world, `token revoke ${own}`)).stderr).toBe(
          "quorumkv: revoked the token ann-1: it stops working within 10 s\n",
        );
        expect(await works(world, own)).toBe(false);
        const foreign = await run(
          world,
          `token revoke ${await sign({ jti: "bob-1" }, "f".repeat(40))}`,
        );
        expect(foreign).toMatchObject({
          code: 0,
          stderr: expect.stringContaining(
            "warning: the store at http://store.test already refused this token: the token is not valid here. If the token belongs to another store, it still works there",
          ),
        });
        const nameless = await sign({}, key);
        expect(await works(world, nameless)).toBe(false);
        expect(await run(world, `token revoke ${nameless}`)).toMatchObject({
          code: 1,
          stderr: expect.stringContaining("has no valid id (claim jti), so nothing was revoked"),
        });
      },
      { vars: { KV_TOKEN_KEYS: key } },
    ));

  test("neither stores nor prints a root token or a damaged token", () => {
    const oldRoot = "o".repeat(40);
    return withAccessControl(
      async (world) => {
        const damaged = (await createToken(world)).token.slice(0, 100);
        for (const [text, code, message] of [
          [rootToken, 1, "a root token, which cannot be revoked and still works"],
          [oldRoot, 1, "a root token, which cannot be revoked and still works"],
          [damaged, 2, "neither one complete access token nor an id"],
        ] as const) {
          const result = await run(world, `token revoke ${text}`);
          expect(result).toMatchObject({ code, stderr: expect.stringContaining(message) });
          expect(result.stderr).not.toContain(text);
        }
        expect((await run(world, "token revoke -")).code).toBe(2);
        expect(await run(world, "token list")).toMatchObject({
          code: 0,
          stdout: "",
          stderr: "quorumkv: no token is revoked; the store keeps no list of valid tokens\n",
        });
      },
      { vars: { KV_ROOT_TOKEN: `${rootToken},${oldRoot}` } },
    );
  });
});

describe("A namespace that does not exist", () => {
  const missing = "the namespace shpo does not exist; `quorumkv ns list` lists the namespaces\n";
  const failing = [
    ["get a", 3],
    ["get a --consistency any", 3],
    ["get a --revision 5", 1],
    ["ls --at 1970-01-01T00:00:01Z", 1],
    ["touch a --ttl 1m", 3],
    ["del a --if-revision 5", 4],
    ["lease show 1.a", 3],
    ["lease renew 1.a", 3],
    ["lease revoke 1.a", 3],
    ["watch --from 5", 1],
  ] as const;
  const succeeding = ["ls", "ls --json", "del a b", 'txn {"then":[{"op":"get","key":"a"}]}'];

  test.each(["never created", "deleted"])("is named, with the usual exit code: %s", (how) =>
    withAccessControl(async (world) => {
      if (how === "deleted") {
        await world.succeed("enam", "PUT", "/v1/ns/shpo/keys/a", bearer(rootToken));
        await world.succeed("enam", "DELETE", "/v1/ns/shpo?confirm=shpo", bearer(rootToken));
      }
      for (const [command, code] of failing)
        expect(await run(world, `${command} -n shpo`), command).toMatchObject({
          code,
          stderr: `${command.startsWith("lease revoke") ? storeLine : ""}quorumkv: ${missing}`,
        });
      const stderr = `quorumkv: warning: ${missing}`;
      for (const command of succeeding)
        expect(await run(world, `${command} -n shpo`), command).toMatchObject({
          code: 0,
          stderr: command === "del a b" ? storeLine + stderr : stderr,
        });
      expect((await run(world, "del --prefix a -n shpo")).stderr).toBe(
        `${storeLine}${stderr}quorumkv: deleted 0 keys\n`,
      );
      expect(JSON.parse((await run(world, "get a --json -n shpo")).stderr)).toEqual({
        code: "key_not_found",
        detail: missing.trim(),
      });
    }),
  );

  test("is named once by a watch, which then waits for its keys", () =>
    withAccessControl(async (world) => {
      const onOutput = (line: string): never => {
        throw new Error(line.trim());
      };
      const watching = run(world, "watch -n shpo", { onOutput });
      await world.pause(5000);
      expect((await run(world, "put a 1 -n shpo")).stderr).toBe(
        "quorumkv: this was the first write to the namespace shpo\n",
      );
      expect((await watching).stderr).toBe(`quorumkv: warning: ${missing}quorumkv: 1\tput\ta\t1\n`);
    }));

  test("is named by a watch that begins after its deletion", () =>
    withAccessControl(async (world) => {
      const onOutput = (): never => {
        throw new Error("changed");
      };
      await run(world, "put a 1 -n shpo");
      await world.pause(1000);
      await run(world, "ns delete shpo --confirm shpo");
      // A Worker that remembers the replicas of the namespace names one of them in its response to a watch.
      const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
        const response = await fetchInWorld(world)(url, init);
        if (!url.includes("/watch")) return response;
        const copy = new Response(response.body, response);
        copy.headers.set("KV-Served-By", "enam/follower/3");
        return copy;
      };
      const watching = run(world, "watch -n shpo", { onOutput, fetch });
      await world.pause(5000);
      await run(world, "put a 2 -n shpo");
      expect((await watching).stderr).toMatch(
        /^quorumkv: warning: the namespace shpo does not exist/,
      );
    }));

  test("ends a watch with a message that names its deletion", () =>
    withAccessControl(async (world) => {
      await run(world, "put a 1 -n shpo");
      const watching = run(world, "watch -n shpo");
      await world.pause(5000);
      await run(world, "ns delete shpo --confirm shpo");
      expect(await watching).toMatchObject({
        code: 1,
        stderr: "quorumkv: the namespace shpo was deleted\n",
      });
    }));

  test("is named by the lease grant that creates it", () =>
    withAccessControl(async (world) => {
      const grant = "lease grant --ttl 1m -n shpo";
      expect(await run(world, grant)).toMatchObject({
        code: 0,
        stderr: expect.stringContaining("this was the first write to the namespace shpo\n"),
      });
      expect((await run(world, grant)).stderr).toMatch(/^quorumkv: lease \S+ expires at \S+\n$/);
      // This token may not ask whether the namespace exists.
      const { token } = await createToken(world, { namespaces: ["shpo"], can: ["write"] });
      expect((await run(world, grant, { env: { QUORUMKV_TOKEN: token } })).code).toBe(0);
    }));

  test("is named by token create, unlike a prefix or a namespace without a majority", () =>
    withAccessControl(async (world) => {
      const create = async (names: string): Promise<string> => {
        const { code, stderr } = await run(world, `token create --can read --namespaces ${names}`);
        expect(code).toBe(0);
        return stderr.replace(/token \S+ is valid until \S+/, "valid");
      };
      expect(await create("shop,shpo")).toBe(
        `quorumkv: valid in the namespaces shop, shpo\nquorumkv: warning: ${missing}`,
      );
      expect(await create("tenant-*")).toBe(
        "quorumkv: valid in all namespaces that begin with tenant-\n",
      );
      kill(world, "1", "2", "3");
      expect(await create("a-*,shop,b-*")).toBe(
        "quorumkv: valid in the namespace shop and all namespaces that begin with a- or b-\n",
      );
    }));

  test("costs no request where the namespace exists, and needs no permission", () =>
    withAccessControl(async (world) => {
      const scope = { namespaces: ["shop", "shpo"], prefixes: ["a"], can: ["read", "write"] };
      const env = { QUORUMKV_TOKEN: (await createToken(world, scope)).token };
      for (const [command, stderr] of [
        ["get a", ""],
        ["get ab", "quorumkv: the key has no value\n"],
        ["ls --prefix ab", ""],
        ["del ab", 'quorumkv: warning: the key "ab" had no value\n'],
        ["put ab 1", ""],
        ["del ab", ""],
        ["get a -n shpo", `quorumkv: ${missing}`],
      ] as const) {
        let requests = 0;
        const fetch = (url: string, init?: RequestInit) => (
          requests++,
          fetchInWorld(world)(url, init)
        );
        expect([(await run(world, command, { env, fetch })).stderr, requests], command).toEqual([
          stderr,
          1,
        ]);
      }
    }));
});

test("commands warn about input that probably misses the aim", () =>
  withAccessControl(async (world) => {
    for (const [command, message] of [
      ["increment a -n shpo", "this was the first write to the namespace shpo"],
      [
        'txn {"then":[{"op":"put","key":"a","value":"1"}]} -n sohp',
        "first write to the namespace sohp",
      ],
      [
        "ls --reverse --start z --end a",
        "warning: the range is empty: --start must be before --end",
      ],
      [
        "token create --can read,admin --prefix a",
        "warning: with --prefix, the token cannot use admin",
      ],
      ["token create --can read", "Z in the namespace shop\n"],
    ] as const)
      expect(await run(world, command), command).toMatchObject({
        code: 0,
        stderr: expect.stringContaining(message),
      });
  }));

test("the message before a retry names a command too", () =>
  withAccessControl(async (world) => {
    for (const id of "123") world.replica(id, "_quorumkv").strike("dead");
    const { code, stderr } = await run(world, "ns list");
    expect([code, stderr]).toEqual([
      1,
      expect.stringContaining("`quorumkv cluster status -n _quorumkv`; trying again"),
    ]);
    expect(stderr).not.toContain("/v1/");
  }));

test("errors of the store name commands and options", () =>
  withAccessControl(async (world) => {
    for (const [command, code, message] of [
      ["token create --can reed", 1, /^--can must be "read" or /],
      ["token create --can read --namespaces A", 1, /^--namespaces must be /],
      ["token create --can read --ttl 999d", 1, /^--ttl must be at most 366 d/],
      ["token create --can admin --prefix a", 1, /leave out --prefix,/],
      ["token create --can read --prefix=", 2, /^--prefix is empty/],
      ["put a 1 --ttl 1w", 2, /^--ttl must be /],
      ["put a 1 --ttl 1m --lease 1.a", 2, /^--ttl, --expires and --lease exclude/],
      ["put a 1 --content-type ü", 1, /^--content-type must be /],
      ["put a 1 --idempotency-key ü", 1, /^--idempotency-key must be /],
      [`put a 1 --metadata "${"x".repeat(2000)}"`, 1, /^--metadata has 2002 bytes/],
      ["ls --at yesterday", 2, /^--at must be /],
      ["cluster add --region mars", 1, /^--region must be .*"mars"\n/],
      [
        "cluster rebuild --survivor 1 --lost 2 --confirm y",
        1,
        /^the store is .*\nquorumkv: --confirm must be .*"y"\n/,
      ],
      ["cluster status -n shpo", 3, /does not exist; .*`quorumkv ns create shpo` creates it/],
      ["ns create x --replicas 2", 1, /^--replicas must be 1 or 3 or 5 or 7, not 2\n/],
      ["ns create shop --replicas 5", 1, /use `quorumkv cluster add -n shop` and /],
      // The field is in the user's JSON, and `txn` has no such option.
      ['txn {"then":[{"op":"touch","key":"a","ttl":0}]}', 1, /^ttl must be /],
    ] as const) {
      const result = await run(world, command);
      expect([result.code, result.stderr.replace("quorumkv: ", "")], command).toEqual([
        code,
        expect.stringMatching(message),
      ]);
    }
    expect((await run(world, "get a", { env: { QUORUMKV_TOKEN: undefined } })).stderr).toBe(
      "quorumkv: this store requires a token; set QUORUMKV_TOKEN\n",
    );
  }));

test.each([
  ["shop", "NAME"],
  ["eu.shop", "NAME --jurisdiction eu"],
])("backup list -n %s without a bucket says how to set one up", (namespace, args) =>
  withAccessControl(async (world) => {
    const { code, stderr } = await run(world, `backup list -n ${namespace}`);
    expect(stderr).toContain(`\`npx wrangler r2 bucket create ${args}\`, add the binding`);
    expect(code).toBe(1);
  }),
);
