import type { Context, Handler } from "hono";
import type { EdgeEnv } from "../env.ts";
import { matchesIfNoneMatch } from "../request/conditions.ts";
import { commonHeaders } from "../response/headers.ts";
import { page, pages, script, style } from "../ui/assets.generated.ts";

/**
 * The page loads only its own script and style, and sends requests only to this store. Values are never
 * parsed as HTML: `require-trusted-types-for` makes the browser refuse that.
 */
const contentSecurityPolicy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "connect-src 'self'",
  "img-src 'self' data:",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "base-uri 'none'",
  "require-trusted-types-for 'script'",
].join("; ");

interface Asset {
  readonly etag: string;
  readonly text: string;
}

const serve =
  ({ etag, text }: Asset, contentType: string) =>
  (c: Context<EdgeEnv>): Response => {
    const headers = {
      ...commonHeaders(c),
      // Browsers keep the file, and ask whether it has changed.
      "Cache-Control": "no-cache",
      "Content-Security-Policy": contentSecurityPolicy,
      "Referrer-Policy": "no-referrer",
      ETag: etag,
    };
    if (matchesIfNoneMatch(c.req.raw.headers, etag)) {
      return new Response(null, { status: 304, headers });
    }
    return new Response(text, { headers: { ...headers, "Content-Type": contentType } });
  };

/** A page that was opened before a deployment must not get the second script of another release. */
const servePages = (c: Context<EdgeEnv>): Response =>
  `"${c.req.query("v")}"` === pages.etag
    ? serve(pages, "text/javascript; charset=utf-8")(c)
    : new Response(null, { status: 404, headers: commonHeaders(c) });

/** `GET /ui/`: the page would not find its files there. */
const redirectToUi = (c: Context<EdgeEnv>): Response =>
  new Response(null, {
    status: 308,
    headers: { ...commonHeaders(c), Location: `${c.get("basePath")}/ui` },
  });

const forReads = (handle: Handler<EdgeEnv>): Readonly<Record<string, Handler<EdgeEnv>>> => ({
  GET: handle,
  HEAD: handle,
});

/** The dashboard: handlers by path and method. It needs no token, but its requests for data do. */
export const uiRoutes = {
  "/ui": forReads(serve(page, "text/html; charset=utf-8")),
  "/ui/": forReads(redirectToUi),
  "/ui/app.js": forReads(serve(script, "text/javascript; charset=utf-8")),
  "/ui/pages.js": forReads(servePages),
  "/ui/style.css": forReads(serve(style, "text/css; charset=utf-8")),
} as const;
