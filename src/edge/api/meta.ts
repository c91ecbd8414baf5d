import { Problem } from "../../base/problem.ts";
import { ExpectedError, logError } from "../../protocol/error-log.ts";
import { Deadline } from "../../base/deadline.ts";
import type { Context } from "hono";
import { html } from "hono/html";
import { accessOf, isOpen } from "../access/authenticate.ts";
import { authorize, openGroup } from "../access/group-access.ts";
import { openStoreWarning } from "../access/open-store.ts";
import type { EdgeEnv } from "../env.ts";
import { type EdgeBindings, settingsOf } from "../../base/bindings.ts";
import { renderCommands, respondWithPage, tokenArgument } from "../openapi/layout.ts";
import { type ApiOperation, operation } from "../operation.ts";
import { missingFlags } from "../../base/runtime-flags.ts";
import { acceptsByName } from "../request/headers.ts";
import { falseValues } from "../request/parameters.ts";
import { parseTimeout, readQuery } from "../request/query.ts";
import { checkNamespace } from "../request/target.ts";
import { commonHeaders } from "../response/headers.ts";
import { urlOf } from "../mount.ts";
import { lastingCauseOf } from "../../routing/group.ts";

/**
 * Builds a text response. The common headers are set afterwards, because Hono spells the Content-Type
 * in another way if it is given headers.
 */
function respondWithText(c: Context<EdgeEnv>, text: string, status?: 200 | 503): Response {
  const response = c.text(text, status);
  for (const [name, value] of Object.entries(commonHeaders(c))) response.headers.set(name, value);
  return response;
}

export const healthOperations: readonly ApiOperation[] = [
  {
    method: "GET",
    path: "/livez",
    id: "isLive",
    summary: "Check that the Worker runs",
    needs: [],
    example: "curl {url}/livez",
    responses: { 200: { description: "the Worker runs", mediaTypes: ["text/plain"] } },
    handle: (c) => respondWithText(c, "ok\n"),
  },
  operation({
    method: "GET",
    path: "/readyz",
    id: "isReady",
    summary: "Check the settings and, with ns, that a namespace can be read",
    needs: ["read"],
    orNeeds: "monitor",
    isPublicWithout: "ns",
    example: 'curl "{url}/readyz?ns=default&verbose"',
    query: ["ns", "verbose", "timeout"],
    responses: {
      200: { description: "all checks succeeded", mediaTypes: ["text/plain"] },
      503: { description: "a check failed; all are listed", mediaTypes: ["text/plain"] },
    },
    read: (c, names) => readQuery(c.req.url, names),
    async handle(c, { ns, verbose, timeout }) {
      const timeoutMs = parseTimeout(timeout);
      const checks = [await runCheck("config", () => checkConfig(c.env))];
      if (ns !== undefined) {
        const namespace = checkNamespace(ns);
        authorize(c, namespace, { type: "checkHealth" });
        const read = () => checkRead(c, namespace, timeoutMs);
        checks.push(await runCheck(`read in ${namespace}`, read));
      }
      const isVerbose = verbose !== undefined && !falseValues.some((each) => each === verbose);
      const isReady = checks.every(({ error }) => error === null);
      if (isReady && !isVerbose) return respondWithText(c, "ok\n");
      // The format of etcd, with a mark of its own for a warning, which fails no check.
      const lines = checks.map(({ name, error }) =>
        error === null ? `[+]${name} ok\n` : `[-]${name} failed: ${error}\n`,
      );
      const warnings = [...(isOpen(c.env) ? [openStoreWarning] : []), ...missingFlags];
      lines.push(...warnings.map((each) => `[!]${each}\n`));
      return respondWithText(
        c,
        `${lines.join("")}${isReady ? "ok" : "not ready"}\n`,
        isReady ? 200 : 503,
      );
    },
  }),
];

async function checkConfig(env: EdgeBindings): Promise<void> {
  settingsOf(env);
  await accessOf(env);
}

interface Check {
  readonly name: string;
  readonly error: string | null;
}

async function runCheck(name: string, run: () => Promise<void>): Promise<Check> {
  try {
    await run();
    return { name, error: null };
  } catch (error) {
    logError("a readiness check", error);
    return { name, error: error instanceof Error ? error.message : String(error) };
  }
}

/**
 * Reads a key, which need not exist. Throws an Error if no replica can serve a linearizable read.
 */
async function checkRead(c: Context<EdgeEnv>, namespace: string, timeoutMs: number): Promise<void> {
  const draft = { type: "get", key: "readyz", metadataOnly: true } as const;
  const group = openGroup(c, namespace, { type: "checkHealth" }, null);
  await group.execute(draft, { deadline: new Deadline(timeoutMs) }).catch((error: unknown) => {
    if (!(error instanceof Problem)) throw error;
    const cause = lastingCauseOf(error, c.env, c.get("startMs"));
    throw new ExpectedError(cause ?? "no leader responded in time");
  });
}

/** `GET /`: example commands, as a page for browsers. */
export function getWelcome(c: Context<EdgeEnv>): Response | Promise<Response> {
  const url = urlOf(c);
  const token = isOpen(c.env) ? "" : tokenArgument;
  const keyCommands = [
    `curl -i -X PUT ${url}/v1/ns/default/keys/hello -H 'Content-Type: text/plain' -d world${token}`,
    `curl -i ${url}/v1/ns/default/keys/hello${token}`,
    `curl -i -X DELETE ${url}/v1/ns/default/keys/hello${token}`,
  ];
  const healthCommands = [
    `curl ${url}/v1/ns/default/cluster${token}`,
    `curl "${url}/readyz?ns=default&verbose"${token}`,
  ];
  if (!acceptsByName(c.req.raw.headers, "text/html")) {
    const text = `quorumkv: a strongly consistent, multi-region key-value store

  ${keyCommands.join("\n  ")}

  ${healthCommands.join("\n  ")}

Dashboard: ${url}/ui
API reference: ${url}/docs, or docs/reference/api-reference.md in the repository.
`;
    return respondWithText(c, text);
  }
  const basePath = c.get("basePath");
  const content = html`<h1>quorumkv</h1>
    <p>
      A strongly consistent, multi-region key-value store. Browse its keys in the
      <a href="${basePath}/ui">dashboard</a>, or read the
      <a href="${basePath}/docs">API reference</a>.
    </p>
    <div class="panel">
      ${renderCommands(html`<h2>Put, get and delete a key</h2>`, keyCommands.join("\n\n"))}
      ${renderCommands(html`<h2>Check the replicas</h2>`, healthCommands.join("\n\n"))}
    </div>`;
  return respondWithPage(c, { title: "quorumkv", content }, commonHeaders(c));
}
