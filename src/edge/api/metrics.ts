import type { Context } from "hono";
import { readUnrevoked } from "../access/check-token.ts";
import { openGroup, openRegistry } from "../access/group-access.ts";
import type { EdgeEnv } from "../env.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { readMetrics } from "../metrics/catalog.ts";
import { fetchNamespaceState } from "../metrics/fetch-state.ts";
import { fetchLastBackup, ofPresentLife } from "../metrics/last-backup.ts";
import { recheckAlone } from "../metrics/recheck.ts";
import type { NamespaceState } from "../metrics/state.ts";
import { formatMetrics, type MetricFamily, metricsType } from "../metrics/text-format.ts";
import { type ApiOperation, operation } from "../operation.ts";
import { readStoreMetrics } from "../overview/metrics.ts";
import { advanceSummary } from "../overview/summary.ts";
import { Problem } from "../../base/problem.ts";
import { statusTimeoutMs } from "../../base/statuses.ts";
import { systemNamespace } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import { parseTimeout, readQuery, readRepeated } from "../request/query.ts";
import { checkNamespace } from "../request/target.ts";
import { commonHeaders } from "../response/headers.ts";
import type { Group } from "../../routing/group.ts";

const maxNamespaces = 20;

/**
 * Namespaces whose replicas are asked at the same time. With separate Workers, only six calls of an edge
 * run at once, and the others wait while their time limit passes.
 */
const maxConcurrency = 5;

export const getMetrics: ApiOperation = operation({
  method: "GET",
  path: "/metrics",
  id: "getMetrics",
  summary: "Get the metrics of some namespaces, or a summary of all, for Prometheus",
  needs: ["admin:all"],
  orNeeds: "monitor:all",
  example: 'curl "{url}/metrics?ns=default"',
  query: ["ns", "timeout"],
  responses: { 200: { description: "metrics in text format", mediaTypes: ["text/plain"] } },
  read: (c, names) => readQuery(c.req.url, names, ["ns"]),
  async handle(c, { timeout }) {
    const timeoutMs = parseTimeout(timeout);
    const namespaces = readNamespaces(c.req.url);
    const families = await readUnrevoked(c, () => fetchMetrics(c, namespaces, timeoutMs));
    return c.body(formatMetrics(families), 200, {
      ...commonHeaders(c),
      "Content-Type": metricsType,
    });
  },
});

async function fetchMetrics(
  c: Context<EdgeEnv>,
  namespaces: readonly string[],
  timeoutMs: number,
): Promise<MetricFamily[]> {
  const monitor = { type: "monitor" } as const;
  if (namespaces.length === 0)
    return readStoreMetrics(await advanceSummary(c.env, openRegistry(c, monitor), timeoutMs));
  const groups = namespaces.map((namespace) => openGroup(c, namespace, monitor, null));
  return readMetrics(await fetchStates(c.env, groups, timeoutMs));
}

function readNamespaces(url: string): string[] {
  const names = new Set(readRepeated(url, "ns"));
  if (names.size > maxNamespaces) {
    const detail = `one request returns the metrics of at most ${maxNamespaces} namespaces, not ${names.size}; send several requests, or name none for a summary of all`;
    throw new Problem("bad_parameter", detail);
  }
  return [...names].map((name) => (name === systemNamespace ? name : checkNamespace(name)));
}

async function fetchStates(
  env: EdgeBindings,
  groups: readonly Group[],
  timeoutMs: number,
): Promise<NamespaceState[]> {
  const fetchState = async (group: Group): Promise<NamespaceState> => {
    const [state, lastBackup] = await Promise.all([
      fetchNamespaceState(group, new Deadline(timeoutMs)),
      fetchLastBackup(env, group.namespace, Math.min(statusTimeoutMs, timeoutMs)),
    ]);
    return { ...state, lastBackup: lastBackup && ofPresentLife(lastBackup, state) };
  };
  const lastRecheck = new Deadline(timeoutMs);
  const states: NamespaceState[] = [];
  for (let i = 0; i < groups.length; i += maxConcurrency) {
    states.push(...(await Promise.all(groups.slice(i, i + maxConcurrency).map(fetchState))));
  }
  if (groups.length === 1) return states;
  const hasFailed = ({ replicas }: NamespaceState): boolean =>
    replicas.some(({ isReachable }) => !isReachable);
  return recheckAlone(states, hasFailed, (i) => fetchState(groups[i]!), lastRecheck);
}
