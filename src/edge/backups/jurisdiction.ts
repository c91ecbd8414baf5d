import { jurisdictionOf } from "../../protocol/limits.ts";
import type { RequestOutcome } from "../../protocol/problem.ts";
import {
  backupWriterId,
  backupWriterPath,
  callReplica,
  type ReplicaCall,
} from "../../protocol/replica-call.ts";
import { anyRegion } from "../../protocol/settings.ts";
import { type EdgeBindings, hasOwnObjects } from "../../base/bindings.ts";
import { Problem, type ProblemCode } from "../../base/problem.ts";
import { refuseCreation } from "../../base/result.ts";
import { bucketOrThrow } from "./bucket.ts";
import {
  type BackupOrigin,
  type BackupStep,
  beginBackup,
  continueBackup,
  type WriteLimits,
} from "./writer.ts";
import { Group } from "../../routing/group.ts";

/**
 * The data of a namespace in a jurisdiction must not be processed elsewhere, but requests and cron triggers can
 * run anywhere. So a Durable Object in the jurisdiction reads the keys, compresses them, and stores them in the
 * bucket. Its caller learns only the sizes.
 */

/** A part of a backup: the first one, or the next one of the backup with this id. */
export type BackupPart = { readonly origin: BackupOrigin } | { readonly id: string };

/** Writes a part of a backup, in the jurisdiction of the namespace if it has one. */
export async function writePart(
  group: Group,
  bucket: R2Bucket,
  part: BackupPart,
  limits: WriteLimits,
): Promise<BackupStep> {
  if (jurisdictionOf(group.namespace) === null) return writeHere(group, bucket, part, limits);
  const { namespace } = group;
  const call = { namespace, part, limits } satisfies WriterCall;
  const response = await callWriter(group, { path: backupWriterPath, body: JSON.stringify(call) });
  const text = await response.text();
  if (response.ok) {
    const { step, code, detail, outcome = "not_applied" } = JSON.parse(text) as WriterResult;
    if (step !== undefined) return step;
    throw new Problem(code, detail, { outcome });
  }
  const detail = `the object that writes the backups of ${namespace} returned ${response.status}: ${text}`;
  throw new Problem("unavailable", detail);
}

/** Calls the object of this Worker that writes the backups of the namespace in its jurisdiction. */
export function callWriter(
  { env, namespace }: Group,
  call: Pick<ReplicaCall, "path" | "body">,
): Promise<Response> {
  if (!hasOwnObjects(env)) {
    const detail = `the Worker has no Durable Object class Replica, which the backups of ${namespace} need`;
    throw new Problem("misconfigured", detail);
  }
  const address = { namespace, id: backupWriterId, region: anyRegion };
  // The bucket is a binding of this Worker, wherever the replicas are.
  return callReplica(env.REPLICA, { remoteReplicas: null }, address, { ...call, method: "POST" });
}

function writeHere(
  group: Group,
  bucket: R2Bucket,
  part: BackupPart,
  limits: WriteLimits,
): Promise<BackupStep> {
  return "id" in part
    ? continueBackup(group, bucket, part.id, limits)
    : beginBackup(group, bucket, limits, part.origin);
}

interface WriterCall {
  readonly namespace: string;
  readonly part: BackupPart;
  readonly limits: WriteLimits;
}

type WriterResult =
  | {
      readonly step: BackupStep;
      readonly code?: undefined;
      readonly detail?: undefined;
      readonly outcome?: undefined;
    }
  | {
      readonly step?: undefined;
      readonly code: ProblemCode;
      readonly detail: string;
      readonly outcome?: RequestOutcome;
    };

/** Handles a call to the object that writes backups. Only this Worker can send it, so it needs no token. */
export async function handleWriterCall(request: Request, env: EdgeBindings): Promise<Response> {
  const { namespace, part, limits } = await request.json<WriterCall>();
  try {
    const group = Group.open(env, namespace, { creator: refuseCreation });
    const step = await writeHere(group, bucketOrThrow(env, namespace), part, limits);
    return Response.json({ step } satisfies WriterResult);
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    const { code, message, outcome } = error;
    return Response.json({ code, detail: message, outcome } satisfies WriterResult);
  }
}
