/** A write whose namespace is created during a fault. */
import { expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/quorumkv.ts";
import type { ClientBatch, ClientBatchResult } from "../../../src/protocol/client.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import { durableObjectName } from "../../../src/protocol/replica-call.ts";
import { inWorld } from "../../world/in-world.ts";
import type { LinkFault } from "../../world/network.ts";
import type { World } from "../../world/world.ts";

const ns = "/v1/ns/fresh";

async function createAndDelete(world: World): Promise<void> {
  await world.succeed("enam", "PUT", `${ns}/keys/old`, { body: "1" });
  await world.succeed("enam", "DELETE", `${ns}?confirm=fresh`);
}

/** Gives the calls of the edge to a namespace a fault, once a replica has handled a request of a type. */
function failAfter(world: World, type: string, namespace: string, fault: LinkFault): void {
  world.observeCalls(({ from, request }) => {
    const requests = (request as ClientBatch | null)?.requests ?? [];
    if (from !== "enam" || !requests.some((each) => each.type === type)) return;
    for (const id of ["1", "2", "3"])
      world.links.set(`enam ${durableObjectName(namespace, id)}`, fault);
  });
}

function endFault(world: World): void {
  world.observeCalls(null);
  world.mend();
}

test.each([
  ["missing", systemNamespace, "response"],
  ["missing", "fresh", "error"],
  ["deleted", systemNamespace, "response"],
  ["deleted", "fresh", "error"],
] as const)(
  "The client's put to a %s namespace survives a short fault of %s",
  (existence, namespace, fault) =>
    inWorld({}, async (world) => {
      const failures: unknown[] = [];
      const kv = new QuorumKV({
        url: `http://${existence}-${fault}.example`,
        namespace: "fresh",
        warn() {},
        async fetch(url, init): Promise<Response> {
          const { pathname, search } = new URL(url);
          const response = await world.fetch("enam", init!.method!, pathname + search, {
            headers: Object.fromEntries(init!.headers as Headers),
            body: init!.body as string,
          });
          // The store refuses the client's outdated sequence number before it creates anything.
          if (response.status === 400) return response;
          if (!response.ok) failures.push(await response.clone().json());
          endFault(world);
          return response;
        },
      });
      if (existence === "deleted") {
        // The client now knows a sequence number, which it would send as `retry_floor`.
        await kv.put("old", "1");
        await world.succeed("enam", "DELETE", `${ns}?confirm=fresh`);
      }
      failAfter(world, "transaction", namespace, fault);
      await kv.put("a", "1");
      const detail = expect.stringMatching(/may have been .* the write itself was not applied$/);
      expect(failures).toMatchObject([{ status: 503, outcome: "not_applied", detail }]);
      expect((await world.ask("wnam", "GET", `${ns}/keys/a`)).text).toBe("1");
    }),
);

test.each(["missing", "deleted"])(
  "The losers of a race for the first key of a %s namespace report no change",
  (existence) =>
    inWorld({}, async (world) => {
      if (existence === "deleted") await createAndDelete(world);
      const init = { body: "1", headers: { "If-None-Match": "*" } };
      const responses = await Promise.all(
        [1, 2, 3].map(() => world.ask("enam", "PUT", `${ns}/keys/a`, init)),
      );
      const losers = responses.filter(({ status }) => status !== 201);
      const refusal = { status: 412, outcome: "not_applied" };
      expect(losers.map(({ text }) => JSON.parse(text))).toMatchObject([refusal, refusal]);
    }),
);

test.each([
  [10, "knows"],
  [10, "has forgotten"],
  [1_100_000, "knows"],
  [1_100_000, "has forgotten"],
])(
  "A failed put of %i bytes reports that it has created a deleted namespace, which its isolate %s",
  (size, memory) =>
    inWorld({}, async (world) => {
      await createAndDelete(world);
      if (memory !== "knows") world.forget("enam");
      failAfter(world, "createNamespace", systemNamespace, "error");
      const { text } = await world.ask("enam", "PUT", `${ns}/keys/a`, { body: "x".repeat(size) });
      endFault(world);
      expect((await world.ask("wnam", "GET", ns)).status).toBe(200);
      const detail = expect.stringContaining("the namespace was created");
      expect(JSON.parse(text)).toMatchObject({ outcome: "not_applied", detail });
      expect(text).not.toMatch(/does not exist|could not be created/);
    }),
);

test("A large conditional put fails its condition if its namespace appears during the upload", () =>
  inWorld({}, async (world) => {
    const seen = { hasPart: false };
    world.observeCalls(({ request, response }) => {
      const { requests } = (request ?? {}) as Partial<ClientBatch>;
      if (requests?.[0]?.type !== "stage") return;
      seen.hasPart ||= (response as ClientBatchResult).results[0]!.type !== "notLeader";
    });
    const upload = new TransformStream<Uint8Array, Uint8Array>();
    const writer = upload.writable.getWriter();
    const init = { body: upload.readable, duplex: "half", headers: { "If-Match": "*" } };
    const writing = world.ask("weur", "PUT", `${ns}/keys/a`, init);
    await writer.write(new Uint8Array(1_100_000));
    // The empty state accepts the first parts, and the body ends only after the key has got a value.
    await world.pause(2000);
    expect(seen.hasPart).toBe(true);
    await world.succeed("enam", "PUT", `${ns}/keys/a`, { body: "1" });
    await writer.close();
    expect(JSON.parse((await writing).text)).toMatchObject({ code: "precondition_failed" });
    expect((await world.succeed("enam", "GET", `${ns}/keys/a`)).text).toBe("1");
  }));
