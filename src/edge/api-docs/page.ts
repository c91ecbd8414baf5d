import { html } from "hono/html";
import type { ApiOperation } from "../operation.ts";
import { type ProblemCode, problemKinds, problemPath } from "../../base/problem.ts";
import { consistencyParameters } from "../request/consistency.ts";
import { describeParameter } from "../request/parameters.ts";
import { renderBody } from "./body-section.ts";
import { type RequestBody, readRequestBodies } from "../openapi/document-text.ts";
import { errorsOf } from "./errors.ts";
import { groupOperations, type OperationGroup } from "./groups.ts";
import { requestHeaders } from "../openapi/headers.ts";
import {
  type Html,
  type Page,
  renderCommands,
  renderRow,
  tokenArgument,
} from "../openapi/layout.ts";

/** The store that the page describes. */
interface Store {
  /** The address of the API, with the base path. */
  readonly url: string;
  readonly basePath: string;
  /** True if the store has no access control. */
  readonly isOpen: boolean;
}

/** Renders the API's description. The filter searches the `data-words` of each operation and error. */
export function renderApiPage(operations: readonly ApiOperation[], store: Store): Page {
  const groups = groupOperations(operations);
  const bodies = readRequestBodies();
  const content = html`${renderIntroduction(store)}
    <aside class="api-stack">
      <search class="field" data-script hidden>
        <label for="filter">Filter</label>
        <input id="filter" type="search" placeholder="lock, ttl, 404" autocomplete="off" />
        <p id="matches" class="hint" role="status"></p>
      </search>
      <nav aria-label="Groups">
        ${groups.map(({ id, title }) => html`<a class="tab" href="#${id}">${title}</a>`)}
        <a class="tab" href="#errors">Errors</a>
      </nav>
    </aside>
    <div class="api-stack">
      ${groups.map((group) => renderGroup(group, store, bodies))} ${renderErrors(store.basePath)}
    </div>`;
  return { title: "API reference · quorumkv", content, isReference: true };
}

const renderIntroduction = ({ url, basePath, isOpen }: Store) =>
  html`<section>
    <h1>API reference</h1>
    <p>
      All paths are relative to <code>${url}</code>. The examples use the namespace
      <code>default</code>. The API is also described in
      <a href="${basePath}/openapi.json">openapi.json</a>.
    </p>
    <p>
      ${
        isOpen
          ? "This store has no access control, so requests need no token."
          : html`This store has access control. To run the examples, set the environment variable
              <code>QUORUMKV_TOKEN</code> to an access token.`
      }
    </p>
  </section>`;

const renderGroup = (
  group: OperationGroup,
  store: Store,
  bodies: ReadonlyMap<string, RequestBody | undefined>,
) =>
  html`<section data-group>
    <h2 id="${group.id}">${group.title}</h2>
    <div class="panel api-rows">
      ${group.operations.map((operation) => renderOperation(operation, group.title, store, bodies.get(operation.id)))}
    </div>
  </section>`;

/** The anchor is inside the `details`, so that browsers open them for a link, also without script. */
function renderOperation(
  operation: ApiOperation,
  groupTitle: string,
  store: Store,
  body: RequestBody | undefined,
) {
  const { id, method, path, summary } = operation;
  const { query, headers } = acceptedInput(operation);
  const words = [groupTitle, id, method, path, summary, ...query].join(" ").toLowerCase();
  const parameterRows = [
    ...pathParametersOf(path).map(([name, meaning]) => renderCodeRow(`{${name}}`, meaning)),
    ...query.map((name) => renderCodeRow(`?${name}`, describeParameter(name, id))),
  ];
  const headerRows = headers.map((name) => renderCodeRow(name, requestHeaders[name]));
  return html`<details data-words="${words}">
    <summary>
      <h3><span class="api-method api-${method.toLowerCase()}">${method}</span> ${path}</h3>
      <span class="muted">${summary}</span>
    </summary>
    <div class="api-body" id="${id}">
      ${renderCommands(html`<h4>Request</h4>`, commandOf(operation, store))}
      ${parameterRows.length === 0 ? "" : renderPart("Parameters", html`<dl>${parameterRows}</dl>`)}
      ${headerRows.length === 0 ? "" : renderPart("Headers", html`<dl>${headerRows}</dl>`)}
      ${body === undefined ? "" : renderPart("Body", renderBody(operation, body))}
      ${renderPart("Permissions", html`<p>${renderNeeds(operation)}</p>`)}
      ${renderPart("Statuses", renderStatuses(operation, store.basePath))}
      <p class="hint"><a href="#${id}">Link to this operation</a></p>
    </div>
  </details>`;
}

const renderPart = (heading: string, content: Html) =>
  html`<section>
    <h4>${heading}</h4>
    ${content}
  </section>`;

const renderCodeRow = (name: string, meaning: string) =>
  renderRow(html`<code>${name}</code>`, meaning);

function commandOf({ example, needs }: ApiOperation, { url, isOpen }: Store): string {
  const command = example.replace(/\{url\}|\{ns\}/, (name) =>
    name === "{url}" ? url : `${url}/v1/ns/default`,
  );
  return isOpen || needs.length === 0 ? command : command + tokenArgument;
}

/** The meanings of the variable parts of paths. The preceding segment tells the ids apart. */
const pathParameters: Readonly<Record<string, string>> = {
  "ns/{namespace}": "name of the namespace",
  "replicas/{id}": "id of the replica",
  "members/{id}": "id of the replica",
  "leases/{id}": "id of the lease",
  "backups/{id}": "id of the backup",
  "tokens/{id}": "id of the access token",
  "{key}": "the complete key, percent-encoded, with %2F for each slash",
  "{region}": "a location hint, like weur",
  "{file}": "name of a file in the backup's manifest",
  "problems/{name}": "error code, with - for each _",
};

const pathParametersOf = (path: string): (readonly [name: string, meaning: string])[] =>
  Object.entries(pathParameters)
    .filter(([part]) => path.includes(part))
    .map(([part, meaning]) => [part.slice(part.indexOf("{") + 1, -1), meaning]);

/**
 * The parameters and headers with which an operation can succeed. Writes know the consistency
 * parameters too, but only to reject all consistency levels except the default. The floors are last, since only
 * those who write their own retries need them.
 */
function acceptedInput({ query: names = [], headers = [] }: ApiOperation) {
  const query = names.toSorted(
    (a, b) => Number(a.endsWith("_floor")) - Number(b.endsWith("_floor")),
  );
  if (headers.includes("KV-Bookmark")) return { query, headers };
  return {
    query: query.filter((name) => !(consistencyParameters as readonly string[]).includes(name)),
    headers: headers.filter((name) => name !== "KV-Consistency"),
  };
}

function renderNeeds({ needs, orNeeds, isPublicWithout }: ApiOperation): string | Html {
  if (needs.length === 0) return "None: this operation is public.";
  if (needs.includes("root")) return "Needs a root token.";
  const all = needs.map((need, i) => html`${i === 0 ? "" : " and "}${renderNeed(need)}`);
  if (orNeeds !== undefined) all.push(html`, or ${renderNeed(orNeeds)}`);
  const exception =
    isPublicWithout === undefined ? "" : ` Without ?${isPublicWithout}, this operation is public.`;
  return html`Needs an access token with ${all}.${exception}`;
}

const renderNeed = (need: string) =>
  html`<code>${need.replace(":all", "")}</code>${need.endsWith(":all") ? " for all keys" : ""}`;

function renderStatuses(operation: ApiOperation, basePath: string): Html {
  const { responses } = operation;
  const errors = Map.groupBy(errorsOf(operation), (code): number => problemKinds[code].status);
  const statuses = new Set([...Object.keys(responses).map(Number), ...errors.keys()]);
  const rows = [...statuses]
    .toSorted((a, b) => a - b)
    .map((status) => {
      const links = (errors.get(status) ?? []).map((code) => renderErrorLink(code, basePath));
      return renderRow(renderStatus(status), html`${responses[status]?.description} ${links}`);
    });
  return html`<dl class="api-statuses">${rows}</dl>`;
}

const renderStatus = (status: number) =>
  html`<code class="api-${status < 400 ? "success" : "error"}">${status}</code>`;

const renderErrorLink = (code: ProblemCode, basePath: string) =>
  html`<a href="${basePath}${problemPath(code)}"><code>${code}</code></a> `;

function renderErrors(basePath: string) {
  const rows = Object.entries(problemKinds)
    .toSorted(([, a], [, b]) => a.status - b.status)
    .map(
      ([code, { status, title }]) =>
        html`<div data-words="${`errors ${status} ${code} ${title}`.toLowerCase()}">
          <dt>${renderStatus(status)}</dt>
          <dd>${renderErrorLink(code as ProblemCode, basePath)}${title}</dd>
        </div>`,
    );
  return html`<section data-group>
    <h2 id="errors">Errors</h2>
    <div class="panel">
      <p>
        Errors are <code>application/problem+json</code>. Their <code>outcome</code> states whether
        the request was applied: <code>not_applied</code>, <code>applied</code> or
        <code>unknown</code>.
      </p>
      <dl class="api-statuses">${rows}</dl>
    </div>
  </section>`;
}
