import { type Context, Hono, type Next } from "hono";
import * as z from "zod/mini";
import { isOpen } from "../../edge/access/authenticate.ts";
import { allowedOrigin } from "../../edge/cors.ts";
import { runScheduledBackups } from "../../edge/backups/scheduled.ts";
import type { EdgeEnv } from "../../edge/env.ts";
import { Problem } from "../../base/problem.ts";
import { readShortJsonBody } from "../../edge/request/json-body.ts";
import { otherReplicas } from "../../protocol/partition.ts";
import { replicaOrigin, replicaPaths } from "../../protocol/replica-call.ts";
import { parseSettings } from "../../protocol/settings.ts";
import { sumCounts } from "./counts.ts";
import { allBatchers, faultIdOf, faults } from "./faults.ts";
import { abortPath, resumePath } from "./local-replica.ts";

type LocalContext = Context<EdgeEnv>;

/**
 * `/_local/…`: fault injection, in local clusters only. Responds with the active faults. Needs no token.
 * `/_local/cron` does what a cron trigger does.
 */
export const controlRoutes = new Hono<EdgeEnv>()
  .use(requireLocalHost)
  .get("/", (c) => activeFaults(c))
  .post("/cron", async (c) => {
    await runScheduledBackups(c.env, c.executionCtx).catch((error: unknown) => {
      throw new Problem("unavailable", (error as Error).message);
    });
    return json(c, {});
  })
  .get("/counts", (c) => json(c, sumCounts()))
  .post("/replicas/:id/:action", async (c) => {
    const { id, action } = c.req.param();
    if (id !== allBatchers) checkReplicas(c, [id]);
    const run = actions.get(action);
    if (run === undefined) {
      const known = [...actions.keys()].join(", ");
      throw new Problem(
        "route_not_found",
        `there is no action ${action}; the actions are ${known}`,
      );
    }
    await run(c, id);
    return activeFaults(c, run === restart || run === resume ? [] : faults.warnAbout([id]));
  })
  .post("/partition", async (c) => {
    const { groups } = await readShortJsonBody(c.req.raw, partitionSchema, partitionExample);
    checkGroups(c, groups);
    faults.groups = groups;
    return activeFaults(c, faults.warnAbout(groups.flat()));
  })
  .post("/heal", (c) => {
    faults.groups = null;
    return activeFaults(c);
  });

/** A cluster with access control may be open to others through a tunnel, which keeps its host name. */
function requireLocalHost(c: LocalContext, next: Next): Promise<void> {
  const { origin } = new URL(c.req.url);
  if (isOpen(c.env) || allowedOrigin(origin, "localhost") !== null) return next();
  throw new Problem("forbidden", "only this machine can inject faults: use http://localhost");
}

const actions: ReadonlyMap<string, (c: LocalContext, id: string) => Promise<void>> = new Map([
  ["kill", kill],
  ["restart", restart],
  ["pause", pause],
  ["resume", resume],
  ["slow", slow],
]);

async function kill(c: LocalContext, id: string): Promise<void> {
  faults.killed.add(id);
  // Paused events resume and then fail, because the replica is killed.
  if (faults.paused.has(id)) await resume(c, id);
  await callAll(c, faults.inMemory(id), abortPath);
}

async function restart(c: LocalContext, id: string): Promise<void> {
  // A paused replica would not respond to the leader check.
  if (faults.paused.has(id)) await kill(c, id);
  faults.killed.delete(id);
  faults.slow.delete(id);
  // The others wait for their alarm or a request. To wake all groups at once would overload the runtime.
  await callAll(c, faults.takeMissedAlarms(id), replicaPaths.checkLeader);
}

async function pause(_c: LocalContext, id: string): Promise<void> {
  faults.paused.add(id);
}

/** The default fails every probe of a replica, but no request for its status. */
const delaysMs = { default: 700, max: 60_000 };

async function slow(c: LocalContext, id: string): Promise<void> {
  const { ms = String(delaysMs.default), ...others } = c.req.query();
  if (Object.keys(others).length > 0 || !/^[1-9]\d*$/.test(ms) || Number(ms) > delaysMs.max)
    throw new Problem(
      "bad_parameter",
      `the only parameter is ms, a whole number from 1 to ${delaysMs.max}`,
    );
  faults.slow.set(id, Number(ms));
}

async function resume(c: LocalContext, id: string): Promise<void> {
  faults.paused.delete(id);
  faults.slow.delete(id);
  await callAll(c, faults.inMemory(id), resumePath);
}

/** Calls objects by name. Ignores errors: a call that aborts its object always fails. */
async function callAll(c: LocalContext, names: readonly string[], path: string): Promise<void> {
  const calls = names.map(async (name) => {
    const stub = c.env.REPLICA.get(c.env.REPLICA.idFromName(name));
    const response = await stub.fetch(`${replicaOrigin}${path}`, { method: "POST" });
    await response.arrayBuffer();
  });
  await Promise.allSettled(calls);
}

const partitionSchema = z.object({ groups: z.array(z.array(z.string())) });
const partitionExample = '{"groups":[["1"],["2","3"]]}';

function checkGroups(c: LocalContext, groups: readonly (readonly string[])[]): void {
  const ids = groups.flat();
  checkReplicas(
    c,
    ids.filter((id) => id !== otherReplicas),
  );
  if (new Set(ids).size < ids.length) {
    throw new Problem("bad_body", "a replica can be in only one group");
  }
}

function checkReplicas(c: LocalContext, ids: readonly string[]): void {
  const initialMembers = parseSettings(c.env).members.map(({ id }) => id);
  const started = [...faults.objects.keys()].map(faultIdOf).filter((id) => id !== allBatchers);
  const known = [...new Set([...initialMembers, ...started])];
  const unknown = ids.find((id) => !known.includes(id));
  if (unknown === undefined) return;
  const detail = `there is no replica "${unknown}"; the replicas are ${known.join(", ")}`;
  throw new Problem("replica_not_found", detail);
}

function activeFaults(c: LocalContext, warnings: readonly string[] = []): Response {
  const { killed, paused, groups } = faults;
  const delays = faults.slow.size > 0 ? { slow: Object.fromEntries(faults.slow) } : {};
  const active = { killed: [...killed], paused: [...paused], groups, ...delays };
  return json(c, warnings.length > 0 ? { ...active, warnings } : active);
}

const json = (c: LocalContext, body: object): Response =>
  c.body(`${JSON.stringify(body)}\n`, 200, { "Content-Type": "application/json" });
