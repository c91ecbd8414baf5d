import { Problem } from "../../base/problem.ts";

/**
 * A web page can give its own host name the address of this machine (DNS rebinding). To the browser, the
 * store then belongs to that page, which may read everything in an open store. So browsers may use a local
 * store only under names that no web page can have, and those that the user has allowed.
 */

/** Browsers know the addresses of these hosts, and ask no server for them. */
const loopbackHost = /^(?:(?:.+\.)?localhost|127(?:\.\d+){3}|\[::1\])$/;

const hostPattern = /^(?:[\w-]+(?:\.[\w-]+)*|\[[\da-f:.]+\])$/;

/**
 * Returns the name or address of a host as browsers spell it in URLs, but without a dot at the end; null if
 * `name` is none.
 */
export function normalizeHost(name: string): string | null {
  const url = URL.parse(`http://${name}/`);
  if (url === null || url.href !== `http://${url.hostname}/`) return null;
  const host = url.hostname.replace(/\.$/, "");
  return hostPattern.test(host) ? host : null;
}

let lastRefusedHost = "";

/**
 * Refuses a request of a browser for another host; returns null if the request may go on.
 *
 * @param allowedHosts the names that browsers may also use, separated by commas; undefined for any.
 */
export function refuseBrowser(
  { headers, url }: Request,
  allowedHosts: string | undefined,
): Response | null {
  if (allowedHosts === undefined || !isFromBrowser(headers)) return null;
  const { hostname, pathname } = new URL(url);
  const host = normalizeHost(hostname);
  const isAllowed = (name: string): boolean => normalizeHost(name) === host;
  if (host !== null && (loopbackHost.test(host) || allowedHosts.split(",").some(isAllowed))) {
    return null;
  }
  const remedy = host === null ? "" : `; --allow-host ${host} allows this name`;
  const detail = `browsers may use this local store as localhost, and not as ${hostname}${remedy}`;
  // A page of another origin, or one that opens a WebSocket, cannot show the reason.
  if (lastRefusedHost !== hostname) console.warn(detail);
  lastRefusedHost = hostname;
  const common = { "Cache-Control": "no-store", "X-Content-Type-Options": "nosniff" };
  const response = new Problem("origin_not_allowed", detail).toResponse(pathname, common);
  if (headers.get("Accept")?.includes("text/html") !== true) return response;
  return new Response(`${detail}\n`, { status: response.status, headers: common });
}

function isFromBrowser(headers: Headers): boolean {
  // Browsers send the first only to https and to this machine, and the second not with a GET of the same origin.
  if (headers.has("Sec-Fetch-Site") || headers.has("Origin")) return true;
  // PowerShell calls itself Mozilla, too.
  if (/^Mozilla\/(?!.*PowerShell\/)/.test(headers.get("User-Agent") ?? "")) return true;
  // In some browsers a page can choose the User-Agent. It can neither leave out the language, nor choose the
  // encodings, which are these over http. The `fetch` of Node.js sends the same, so ../proxy.ts renames its
  // Accept-Language. Up to Node 24, it also sends Sec-Fetch-Mode, which passes other proxies too.
  return (
    headers.has("Accept-Language") &&
    /^(?:gzip, deflate(?:, identity)?|identity)$/.test(headers.get("Accept-Encoding") ?? "") &&
    !headers.has("Sec-Fetch-Mode")
  );
}
