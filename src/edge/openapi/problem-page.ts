import { html } from "hono/html";
import { type ProblemCode, problemKinds, problemPath } from "../../base/problem.ts";
import { advice } from "./advice.ts";
import { type Page, renderRow } from "./layout.ts";

/**
 * Renders the description of an error; null if the path is not the `type` of any.
 *
 * @param basePath the path of the API at the Worker.
 */
export function renderProblemPage(path: string, basePath: string): Page | null {
  const code = (Object.keys(problemKinds) as ProblemCode[]).find(
    (each) => problemPath(each) === path,
  );
  if (code === undefined) return null;
  const { status, title, retryable } = problemKinds[code];
  const { action, outcome = "`not_applied`" } = advice[code];
  const content = html`<h1>${title}</h1>
    <div class="panel">
      <dl>
        ${renderRow("Code", html`<code>${code}</code>`)} ${renderRow("Status", String(status))}
        ${renderRow("Outcome", toPlainText(outcome))}
        ${renderRow("Retryable", retryable ? "yes" : "no")}
        ${renderRow("What to do", toPlainText(action))}
      </dl>
    </div>
    <p><a href="${basePath}/docs#errors">All errors</a></p>`;
  return { title, content };
}

/** Removes the code marks and links of Markdown, whose targets are not served. */
const toPlainText = (markdown: string): string =>
  markdown.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1").replaceAll("`", "");
