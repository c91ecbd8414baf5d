/**
 * Sends requests through the proxy of `HTTPS_PROXY` or `HTTP_PROXY`. With Node's own support, an error would
 * neither name the proxy nor tell whether a write was sent.
 */
import { unescape } from "node:querystring";

import type { Io } from "../io.ts";
import type { ProxySettings } from "./proxy-fetch.ts";
import { ProxyError } from "./reach.ts";

/** A proxy could not reach a local store, and should not see its access token. */
const localHost = /^(?:(?:.+\.)?localhost\.?|127(?:\.\d+){3}|0\.0\.0\.0|\[::1?\])$/;

/** Returns a `fetch` that follows the environment variables, and uses `direct` if they name no proxy. */
export function withProxy(direct: Io["fetch"], env: Io["env"]): Io["fetch"] {
  const byVariable = new Map<string, Promise<Io["fetch"]>>();
  const load = async (variable: string): Promise<Io["fetch"]> => {
    const noProxy = env[findVariable(env, "NO_PROXY") ?? ""] ?? "";
    const settings = readSettings(env[variable]!.trim(), variable, noProxy);
    // Imported only here, since its package would delay the start of every command.
    const { createDirectFetch, createProxyFetch } = await import("./proxy-fetch.ts");
    if (settings !== null) return createProxyFetch(settings);
    // The message omits the value, which can contain a password.
    const message = `${variable} must be a URL like http://proxy.example.com:8080, with special characters in the password percent-encoded; to reach the host directly, add its name to NO_PROXY`;
    return createDirectFetch(noProxy, new ProxyError(message));
  };
  return async (url, init) => {
    const { protocol, hostname } = new URL(url);
    const variable = findVariable(env, protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY");
    if (variable === undefined || localHost.test(hostname)) return direct(url, init);
    return (await byVariable.getOrInsertComputed(variable, load))(url, init);
  };
}

/** Returns the spelling that is set. Lower case wins, as in curl. */
const findVariable = (env: Io["env"], name: string): string | undefined =>
  [name.toLowerCase(), name].find((each) => env[each]?.trim());

/** Returns null for a proxy that the CLI cannot use, such as one for SOCKS. */
function readSettings(text: string, variable: string, noProxy: string): ProxySettings | null {
  const url = URL.parse(text.includes("://") ? text : `http://${text}`);
  // An unescaped /, ? or # in a password ends the host, which is then a part of the credentials.
  const hasStrayCredentials =
    url !== null && `${url.pathname}${url.search}${url.hash}`.includes("@");
  if (url === null || !/^https?:$/.test(url.protocol) || hasStrayCredentials) return null;
  const credentials = `${unescape(url.username)}:${unescape(url.password)}`;
  return {
    origin: url.origin,
    variable,
    authorization:
      credentials === ":" ? null : `Basic ${Buffer.from(credentials).toString("base64")}`,
    noProxy,
  };
}
