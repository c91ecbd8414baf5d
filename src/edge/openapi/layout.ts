import type { Context } from "hono";
import { html, raw } from "hono/html";
import type { EdgeEnv } from "../env.ts";
import { script, style } from "./page-assets.ts";

export type Html = ReturnType<typeof html>;

export interface Page {
  readonly title: string;
  readonly content: Html;
  /** True for the page `/docs`, which has a column for navigation. */
  readonly isReference?: boolean;
}

/**
 * Responds with a page in the look of the dashboard. The page loads only the dashboard's style sheet, and the browser
 * runs only the script of page-assets.ts.
 */
export async function respondWithPage(
  c: Context<EdgeEnv>,
  page: Page,
  headers: Readonly<Record<string, string>>,
): Promise<Response> {
  const policy = [
    "default-src 'none'",
    `script-src ${await hashSourceOf(script)}`,
    `style-src 'self' ${await hashSourceOf(style)}`,
    "form-action 'none'",
    "frame-ancestors 'none'",
    "base-uri 'none'",
    "require-trusted-types-for 'script'",
  ].join("; ");
  const allHeaders = { ...headers, "Content-Security-Policy": policy };
  return c.html(renderPage(page, c.get("basePath")), 200, allHeaders);
}

async function hashSourceOf(text: string): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  return `'sha256-${new Uint8Array(digest).toBase64()}'`;
}

const renderPage = ({ title, content, isReference = false }: Page, basePath: string) =>
  html`<!doctype html>
    <html lang="en">
      <meta charset="utf-8" />
      <meta name="viewport" content="width=device-width, initial-scale=1" />
      <meta name="color-scheme" content="light dark" />
      <title>${title}</title>
      <link rel="stylesheet" href="${basePath}/ui/style.css" />
      ${raw(`<style>${style}</style><script>${script}</script>`)}
      <header>
        <a class="brand" href="${basePath}/">${logo}quorumkv</a>
        <nav aria-label="Pages">
          <a class="tab" href="${basePath}/ui">Dashboard</a>
          <a class="tab" href="${basePath}/docs" ${isReference ? raw('aria-current="page"') : ""}
            >API reference</a
          >
        </nav>
      </header>
      <main><div class="api${isReference ? "" : " api-short"}">${content}</div></main>
    </html> `;

const logo = raw(
  '<svg class="logo" viewBox="0 0 20 20" aria-hidden="true"><path d="M10 5 4.5 14.5h11z"/><circle cx="10" cy="5" r="3.5"/><circle cx="4.5" cy="14.5" r="3.5"/><circle class="open" cx="15.5" cy="14.5" r="3"/></svg>',
);

/** Renders an entry of a `dl`. */
export const renderRow = (name: string | Html, meaning: string | Html) =>
  html`<div>
    <dt>${name}</dt>
    <dd>${meaning}</dd>
  </div>`;

/** Renders commands with a button that copies them. The script shows the button. */
export const renderCommands = (heading: Html, commands: string) =>
  html`<section>
    <div class="title">
      ${heading}<button type="button" data-script hidden aria-live="polite">Copy</button>
    </div>
    <pre><code>${commands}</code></pre>
  </section>`;

/** The argument of curl that sends an access token. */
export const tokenArgument = ' -H "Authorization: Bearer $QUORUMKV_TOKEN"';
