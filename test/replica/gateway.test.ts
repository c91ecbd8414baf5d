/** Calls between Workers while their secret is replaced. */
import { afterEach, expect, test, vi } from "vitest";
import { callReplica } from "../../src/protocol/replica-call.ts";
import { parseSettings } from "../../src/protocol/settings.ts";
import { handleGatewayRequest } from "../../src/replica/gateway.ts";
import type { ReplicaEnv } from "../../src/replica/replica.ts";

afterEach(() => {
  vi.unstubAllGlobals();
});

const older = "the-older-secret";
const newer = "the-newer-secret";
const both = `${newer},${older}`;

const REPLICA = {
  idFromName: () => "",
  get: () => ({ fetch: async () => new Response("from the replica") }),
} as object as DurableObjectNamespace;

/** Calls a replica of another Worker, and returns the status and the headers of the call. */
async function call(own: string, secretThere: string) {
  const sent: Request[] = [];
  vi.stubGlobal("fetch", (url: string, init: RequestInit) => {
    sent.push(new Request(url, init));
    const env = { REPLICA, REPLICA_SECRET: secretThere } satisfies ReplicaEnv;
    return handleGatewayRequest(sent[0]!, env);
  });
  const urls = { 1: "https://one.example", 2: "https://two.example", 3: "https://three.example" };
  const settings = parseSettings({ REPLICA_URLS: JSON.stringify(urls), REPLICA_SECRET: own });
  const replica = { namespace: "shop", id: "2", region: "weur" };
  const { status } = await callReplica(REPLICA, settings, replica, { path: "/status" });
  return { status, headers: sent[0]!.headers };
}

test.each([
  [older, both],
  [both, older],
  [both, newer],
  [newer, both],
])("A Worker with the secret %s reaches one with %s", async (own, there) => {
  expect((await call(own, there)).status).toBe(200);
});

test("A Worker with another secret is refused", async () => {
  expect((await call(newer, older)).status).toBe(401);
});

test("A Worker that knows one secret gets the previous one", async () => {
  const { headers } = await call(both, older);
  expect(headers.get("Authorization")).toBe(`Bearer ${older}`);
});
