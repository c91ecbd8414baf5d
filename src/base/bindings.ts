import { isMissingSql, isNotImplemented } from "../protocol/platform-errors.ts";
import { jurisdictionOf } from "../protocol/limits.ts";
import { type Settings, type SettingsVars, parseSettings } from "../protocol/settings.ts";
import { Problem } from "./problem.ts";
import { missingRemoteFlags } from "./runtime-flags.ts";

/**
 * The bindings of the edge Worker: the Durable Objects of the replicas, and the variables of
 * wrangler.toml.
 */
export interface EdgeBindings extends SettingsVars {
  readonly REPLICA: DurableObjectNamespace;
  /** Cloudflare's rate limiting (developers.cloudflare.com, workers/runtime-apis/bindings/rate-limit). */
  readonly RATE_LIMIT?: RateLimit;
  /** Names the time of the deployment (developers.cloudflare.com, workers/runtime-apis/bindings/version-metadata). */
  readonly CF_VERSION_METADATA?: { readonly timestamp?: string };
  /** The R2 bucket for backups. */
  readonly BACKUPS?: R2Bucket;
  /** The buckets for backups of namespaces in a jurisdiction, whose data must not leave it. */
  readonly BACKUPS_EU?: R2Bucket;
  readonly BACKUPS_FEDRAMP?: R2Bucket;
  readonly BACKUPS_FEDRAMP_HIGH?: R2Bucket;
  readonly BACKUPS_US?: R2Bucket;
}

/** An isolate keeps its environment, so the settings are parsed once. */
const settingsCache = new WeakMap<EdgeBindings, Settings>();

/** The Workers whose replicas have no SQL storage. */
const withoutStorage = new WeakSet<EdgeBindings>();

/** To be called with each error of a call, if all replicas are objects of this Worker. */
export function noteReplicaError(env: EdgeBindings, error: unknown): void {
  if (isMissingSql(error)) withoutStorage.add(env);
}

/** False if a replica has reported that it has none. */
export const haveReplicasStorage = (env: EdgeBindings): boolean => !withoutStorage.has(env);

/** Returns the settings. Throws a Problem that names an invalid one. */
export function settingsOf(env: EdgeBindings): Settings {
  if (!haveReplicasStorage(env)) {
    throw misconfigured(
      'the Durable Object class Replica has no SQL storage: add [[migrations]] with tag = "v1" and new_sqlite_classes = ["Replica"]',
    );
  }
  const cached = settingsCache.get(env);
  if (cached !== undefined) return cached;
  const settings = parseEnv(env);
  settingsCache.set(env, settings);
  return settings;
}

/** @throws Problem if the namespace has a jurisdiction and the runtime has none, as on a developer's machine. */
export function checkJurisdiction(env: EdgeBindings, namespace: string): void {
  const jurisdiction = jurisdictionOf(namespace);
  if (jurisdiction === null) return;
  try {
    env.REPLICA.jurisdiction(jurisdiction);
  } catch (error) {
    // Any other error also fails the calls to the replicas, which handle it.
    if (!isNotImplemented(error)) return;
    throw new Problem(
      "misconfigured",
      `the local runtime has no jurisdictions, which the namespace ${namespace} needs: use a name without "${jurisdiction}.", or develop with quorumkv/dev-worker, which simulates them (docs/guides/test-routes-and-workers.md#failures-in-development)`,
    );
  }
}

/** A deployment replaces all isolates within this time after the upload of its version, in ms. */
const rolloutMs = 60_000;

/** False without the binding, and for a version that was uploaded earlier, as in a rollback. */
export const isJustDeployed = (env: EdgeBindings): boolean =>
  Math.abs(Date.now() - Date.parse(env.CF_VERSION_METADATA?.timestamp ?? "")) < rolloutMs;

const ownUrls = new WeakMap<EdgeBindings, string>();

/** Records where the Worker has received a request, if that can be the URL of its replicas. */
export function noteOwnUrl(env: EdgeBindings, requestUrl: string): void {
  if (env.REPLICA_URLS !== undefined) ownUrls.set(env, new URL(requestUrl).origin);
}

/** The URL under which this Worker was last called; null if that does not matter. */
export const ownUrlOf = (env: EdgeBindings): string | null => ownUrls.get(env) ?? null;

/** False if the Worker has no binding for objects, which it does not need if all its replicas are in others. */
export const hasOwnObjects = (env: EdgeBindings): boolean => "REPLICA" in env;

const misconfigured = (reason: string): Problem =>
  new Problem("misconfigured", `${reason}; correct wrangler.toml and deploy again`);

function parseEnv(env: EdgeBindings): Settings {
  try {
    const settings = parseSettings(env);
    if (settings.remoteReplicas === null && !hasOwnObjects(env)) {
      throw new Error(
        'the Worker has no Durable Object class Replica: export it from the main module, and add [[migrations]] with tag = "v1" and new_sqlite_classes = ["Replica"]. If the class has another name, or compatibility_date is before 2025-11-17, it also needs the binding REPLICA',
      );
    }
    if (settings.remoteReplicas !== null) for (const each of missingRemoteFlags) console.warn(each);
    return settings;
  } catch (error) {
    throw misconfigured(error instanceof Error ? error.message : String(error));
  }
}

/** The part of a Worker's execution context that keeps its request running. */
export type WorkerContext = Pick<ExecutionContext, "waitUntil">;
