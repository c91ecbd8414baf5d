import { pause } from "../../base/deadline.ts";
import { type Region, roundTripMs } from "../../base/regions.ts";
import { ExpectedError } from "../../protocol/error-log.ts";
import { anyRegion, parseSettings } from "../../protocol/settings.ts";
import { parseDurableObjectName } from "../../replica/object/identity.ts";
import type { ReplicaEnv } from "../../replica/replica.ts";
import type { LocalVars } from "../vars.ts";
import { killedStatus, killReason } from "./faults.ts";

/** The location that Cloudflare reports for a client in the middle of a region (`request.cf`). */
export const regionLocations: Readonly<Record<Region, { continent: string; longitude?: string }>> =
  {
    wnam: { continent: "NA", longitude: "-122" },
    enam: { continent: "NA", longitude: "-78" },
    sam: { continent: "SA", longitude: "-47" },
    weur: { continent: "EU", longitude: "5" },
    eeur: { continent: "EU", longitude: "21" },
    afr: { continent: "AF", longitude: "28" },
    me: { continent: "AS", longitude: "55" },
    "apac-se": { continent: "AS", longitude: "104" },
    apac: { continent: "AS" },
    "apac-ne": { continent: "AS", longitude: "140" },
    oc: { continent: "OC", longitude: "151" },
  };

/** The largest random addition to a delay, as a fraction of it. */
const jitter = 0.1;
const never = new AbortController().signal;

/** The regions of Durable Objects by name, from the location hints of their callers. */
const objectRegions = new Map<string, string>();

/**
 * Wraps the binding of a caller in a region, so that its calls to replicas take the network's time.
 */
export function envFromRegion<Env extends ReplicaEnv>(from: () => string, env: Env): Env {
  const { REPLICA } = env;
  const get: typeof REPLICA.get = (id, options) => {
    const stub = REPLICA.get(id, options);
    // The control endpoints give no location hint: faults take effect at once.
    const to = options?.locationHint;
    if (to === undefined) return stub;
    objectRegions.set(id.name!, to);
    const fetch: typeof stub.fetch = async (url, init) => {
      const delay = (): Promise<void> => networkDelay(from(), to, init?.signal ?? never);
      await delay();
      const response = await stub.fetch(url, init);
      await delay();
      return response;
    };
    return { fetch } as typeof stub;
  };
  return withObjects(env, get);
}

/** Wraps the binding of a caller in a cluster that simulates no network delays. */
export const envWithoutDelays = <Env extends ReplicaEnv>(env: Env): Env =>
  withObjects(env, (id, options) => env.REPLICA.get(id, options));

/** Wraps the binding of a batcher, so that its calls and their responses wait while it is paused. */
export const envWithPauses = <Env extends ReplicaEnv>(wait: () => Promise<void>, env: Env): Env =>
  withObjects(env, (id, options) => {
    const fetch: DurableObjectStub["fetch"] = async (url, init) => {
      await wait();
      try {
        return await env.REPLICA.get(id, options).fetch(url, init);
      } finally {
        await wait();
      }
    };
    return { fetch } as DurableObjectStub;
  });

/**
 * The local runtime throws an error for jurisdictions, so their replicas are normal objects here.
 */
function withObjects<Env extends ReplicaEnv>(env: Env, get: DurableObjectNamespace["get"]): Env {
  const idFromName = (name: string): DurableObjectId => env.REPLICA.idFromName(name);
  const objects = {
    idFromName,
    get: (...args: Parameters<typeof get>): object => withKills(get(...args)),
    jurisdiction: (): object => objects,
  };
  return { ...env, REPLICA: objects as object as DurableObjectNamespace };
}

/** Lets calls to a killed replica fail as those to a crashed object do, with an error that is not logged. */
const withKills = (stub: DurableObjectStub): Pick<DurableObjectStub, "fetch"> => ({
  async fetch(url, init) {
    const response = await stub.fetch(url, init).catch((error: unknown) => {
      // The kill has ended the call.
      if (error instanceof Error && error.message === killReason) return null;
      throw error;
    });
    if (response === null || response.status === killedStatus) throw new ExpectedError(killReason);
    return response;
  },
});

export function envOfReplica(name: string, env: ReplicaEnv & LocalVars): ReplicaEnv {
  if (env.LOCAL_REGION === undefined) return envWithoutDelays(env);
  // A replica started by its alarm may not have been called yet, so its region comes from the
  // settings.
  const { id } = parseDurableObjectName(name);
  const initial = parseSettings(env).members.find((member) => member.id === id);
  return envFromRegion(() => objectRegions.get(name) ?? initial?.region ?? anyRegion, env);
}

/** Resolves after half a round trip, or when the caller's signal aborts. */
function networkDelay(from: string, to: string, signal: AbortSignal): Promise<void> {
  return pause((roundTripMs(from, to) / 2) * (1 + jitter * Math.random()), signal);
}
