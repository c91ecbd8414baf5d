import { STATUS_CODES } from "node:http";
import {
  buildConnector,
  type Dispatcher,
  EnvHttpProxyAgent,
  fetch,
  Pool,
  type ProxyAgent,
  type RequestInit,
} from "undici";
import { rootCause } from "../../client/error.ts";
import type { Io } from "../io.ts";
import { describeUnsent, ProxyError, reasonOf } from "./reach.ts";

export interface ProxySettings {
  /** The URL of the proxy, without credentials. */
  readonly origin: string;
  /** The environment variable that names it. */
  readonly variable: string;
  /** The header `Proxy-Authorization`. */
  readonly authorization: string | null;
  /** The hosts that are reached directly, in the syntax of `NO_PROXY`. */
  readonly noProxy: string;
}

/** The time for a connection to the proxy and for its response to CONNECT, in ms. The client waits 8 s. */
const tunnelTimeoutMs = 6000;

/** Returns a `fetch` that uses a proxy, and names it in its errors. */
export function createProxyFetch(settings: ProxySettings): Io["fetch"] {
  const { origin, variable, authorization, noProxy } = settings;
  const name = `the proxy ${origin} (${variable})`;
  const directHosts = new Set<string>();
  const connectDirectly = buildConnector({});
  const options: EnvHttpProxyAgent.Options & Partial<ProxyAgent.Options> = {
    httpProxy: origin,
    httpsProxy: origin,
    noProxy,
    ...(authorization !== null && { token: authorization }),
    // Only HTTPS gets a tunnel, since most proxies allow CONNECT only to port 443.
    proxyTunnel: false,
    proxyTls: { timeout: tunnelTimeoutMs },
    clientFactory: (url, poolOptions) => createTunnelPool(url, poolOptions, name),
    // The agent calls this only for the hosts of NO_PROXY.
    connect: (target, callback) => {
      directHosts.add(target.host ?? "");
      connectDirectly(target, callback);
    },
  };
  const dispatcher = new EnvHttpProxyAgent(options);
  return async (url, init) => {
    try {
      return await fetchWith(dispatcher, url, init);
    } catch (error) {
      throw directHosts.has(new URL(url).host) ? error : nameProxy(error, name);
    }
  };
}

/** Returns a `fetch` that reaches the hosts of `NO_PROXY`, and throws an error for all others. */
export function createDirectFetch(noProxy: string, error: ProxyError): Io["fetch"] {
  // The agent needs the URL of a proxy. Its tunnels fail before they connect to anything.
  const origin = "http://proxy.invalid";
  const options: EnvHttpProxyAgent.Options & Partial<ProxyAgent.Options> = {
    httpProxy: origin,
    httpsProxy: origin,
    noProxy,
    proxyTunnel: true,
    clientFactory: () => Object.assign(new Pool(origin), { connect: () => Promise.reject(error) }),
  };
  const dispatcher = new EnvHttpProxyAgent(options);
  return (url, init) => fetchWith(dispatcher, url, init);
}

/** The types of Node describe another version of undici. */
const fetchWith = (dispatcher: Dispatcher, url: string, init: unknown): Promise<Response> =>
  fetch(url, { ...(init as RequestInit), dispatcher }) as Promise<unknown> as Promise<Response>;

/** Returns the connections for CONNECT requests, whose failures mean that no request was sent. */
function createTunnelPool(url: URL, options: object, name: string): Dispatcher {
  const pool = new Pool(url.href, { ...options, headersTimeout: tunnelTimeoutMs });
  const send = pool.connect.bind(pool);
  const connect = async (request: Dispatcher.ConnectOptions): Promise<Dispatcher.ConnectData> => {
    const response = await send(request).catch((error: unknown) => {
      const isSilent = rootCause(error).code === "UND_ERR_HEADERS_TIMEOUT";
      throw new ProxyError(
        isSilent ? `${name} does not respond` : `${name} failed: ${reasonOf(error)}`,
      );
    });
    if (response.statusCode === 200) return response;
    response.socket.on("error", () => {}).destroy();
    throw refusal(name, response.statusCode);
  };
  return Object.assign(pool, { connect });
}

const refusal = (name: string, status: number): ProxyError =>
  new ProxyError(`${name} responded with ${status} ${STATUS_CODES[status] ?? ""}`.trim());

function nameProxy(error: unknown, name: string): Error {
  const { code, message } = rootCause(error);
  if (code === ProxyError.code) return error as Error;
  // The agent reports this status of a request without a tunnel as an invalid argument.
  if (message.includes("(407)")) return refusal(name, 407);
  const unsent = describeUnsent(error);
  // After other errors the proxy may have passed the request on.
  if (unsent === undefined) return new Error(`${message}, through ${name}`);
  // A certificate can be the store's, or one that the proxy has issued.
  return new ProxyError(
    unsent === message ? `through ${name}: ${message}` : `${name} failed: ${unsent}`,
  );
}
