/** The access tokens of a run of traffic.ts, and the check that a revocation takes effect in time. */
import type { ClientBatch, ClientBatchResult } from "../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { maxTransactionOperations, systemNamespace } from "../../src/protocol/limits.ts";
import { durableObjectName, replicaPaths } from "../../src/protocol/replica-call.ts";
import { bearer, createToken, rootToken } from "./access-control.ts";
import type { Isolates } from "./isolates.ts";
import type { World } from "./world.ts";

export interface TrafficAccess {
  /** The number of scoped tokens. Each HTTP request carries a random one of them, or the root token if there are none. */
  readonly tokens: number;
  /** The number of other tokens that were revoked before the run. */
  readonly revoked?: number;
  /** The times at which a further token is revoked, in seconds after the start of the first phase. At least 3 each. */
  readonly revocationSeconds?: readonly number[];
}

/** The results for a token that several isolates used before and after its revocation. */
export interface RevocationResult {
  /** The number of its requests that have succeeded. With 0, the other field proves nothing. */
  readonly accepted: number;
  /** The time from the response to the revocation until the start of the last successful request. */
  readonly acceptedUntilMs: number;
}

/** The promise of the manual: a revoked token is refused everywhere after this time, in ms. */
export const revocationMs = 10_000;

/** Isolates use a token for this time before it is revoked, in ms. */
export const useBeforeRevocationMs = 3000;

export async function createScopedToken(world: World) {
  return createToken(world, { namespaces: ["*"], can: ["read", "write", "watch"], ttl: "30d" });
}

/**
 * Revokes random ids. All but the first are written directly to the registry's leader, in transactions, which takes a
 * small part of the CPU time of one request for each id.
 */
export async function fillRevoked(world: World, count: number, draw: () => number): Promise<void> {
  if (count === 0) return;
  const hex = (): string =>
    Math.floor(draw() * 0x10000)
      .toString(16)
      .padStart(4, "0");
  // The store accepts random UUIDs, which were the ids of release 0.4.
  const anyId = (): string =>
    "xx-x-x-x-xxx".replaceAll("x", hex).replace(/^(.{14}).(.{4})./, (_, a, b) => `${a}4${b}8`);
  const send = async (requests: ClientBatch["requests"]): Promise<ClientBatchResult> => {
    const init = { method: "POST", body: toBytes({ version: 2, requests }) };
    const leader = durableObjectName(systemNamespace, "1");
    const response = await world.callObject(leader, replicaPaths.client, init);
    return fromBytes<ClientBatchResult>(await response.arrayBuffer());
  };
  await world.succeed("enam", "DELETE", `/v1/tokens/${anyId()}`, bearer(rootToken));
  const expiry = { type: "at", expiresMs: Date.now() + 366 * 86_400_000 } as const;
  const stored = { type: "put", value: new Uint8Array(), contentType: null, expiry } as const;
  let { sequence: floor } = await send([]);
  for (let done = 1; done < count; done += maxTransactionOperations) {
    const length = Math.min(maxTransactionOperations, count - done);
    const then = Array.from({ length }, () => ({ ...stored, key: `revoked/${anyId()}` }));
    const { results, sequence } = await send([
      { type: "transaction", requestId: `revoke-${done}`, floor, if: [], then, else: [] },
    ]);
    if (results[0]?.type !== "transaction")
      throw new Error(`the registry has responded with ${results[0]?.type}`);
    floor = sequence;
  }
}

/**
 * Revokes a new token after `useBeforeRevocationMs`. A hundredth of the isolates, and at least six, use it from now on,
 * every two seconds on average, and a last time just after `revocationMs`.
 */
export async function probeRevocation(
  world: World,
  isolates: Isolates,
  draw: () => number,
): Promise<RevocationResult> {
  const { agenda } = world;
  const { token, id } = await createScopedToken(world);
  const acceptedAtMs: number[] = [];
  const use = async (number: number): Promise<void> => {
    const { region, namespace } = isolates.at(number);
    const startMs = agenda.nowMs;
    const init = { isolate: number, ...bearer(token) };
    const { status } = await world.ask(region, "GET", `/v1/ns/${namespace}/keys/k0`, init);
    if (status === 200) acceptedAtMs.push(startMs);
  };
  const count = Math.max(6, Math.floor(isolates.count / 100));
  const users = Array.from({ length: count }, (_, i) =>
    Math.floor(((i + draw()) * isolates.count) / count),
  );
  let isOver = false;
  const using = users.map(async (number) => {
    for (await world.pause(Math.floor(2000 * draw())); ;) {
      if (isOver) return;
      await Promise.all([use(number), world.pause(Math.floor(4000 * draw()))]);
    }
  });
  await world.pause(useBeforeRevocationMs);
  const isRevoked = await revoke(world, id);
  const revokedMs = agenda.nowMs;
  await world.pause(revocationMs + 1);
  isOver = true;
  await Promise.all([...using, ...users.map(use)]);
  const acceptedUntilMs = Math.max(revokedMs, ...acceptedAtMs) - revokedMs;
  return { accepted: acceptedAtMs.length, acceptedUntilMs: isRevoked ? acceptedUntilMs : Infinity };
}

/** Returns false if five attempts fail. */
async function revoke(world: World, id: string): Promise<boolean> {
  for (let attempt = 0; attempt < 5; attempt++) {
    const init = { isolate: -1, ...bearer(rootToken) };
    if ((await world.ask("enam", "DELETE", `/v1/tokens/${id}`, init)).status === 204) return true;
    await world.pause(1000);
  }
  return false;
}
