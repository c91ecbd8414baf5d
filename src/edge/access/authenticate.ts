import type { Context, Next } from "hono";
import { auth as readBasic } from "hono/utils/basic-auth";
import { messageOf, takeTurnAmong } from "../../protocol/error-log.ts";
import type { EdgeEnv } from "../env.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { Problem } from "../../base/problem.ts";
import { isWatchPath, isWorkersKvPath, namespaceInPath } from "../request/target.ts";
import { principalOf, readProps } from "./binding.ts";
import { admitToken, unauthorized } from "./check-token.ts";
import { InvalidToken } from "./invalid-token.ts";
import { type AccessKeys, readAccessKeys } from "./keys.ts";
import { type Caller, describeCaller, type Principal } from "../permissions/principal.ts";
import { TokenVerifier } from "./verifier.ts";

export interface Access {
  readonly keys: AccessKeys;
  readonly verifier: TokenVerifier;
}

const isolateAccess = new WeakMap<EdgeBindings, Access>();

/** True if the Worker has no access control: anybody may do anything. */
export const isOpen = ({ KV_ROOT_TOKEN, KV_TOKEN_KEYS }: EdgeBindings): boolean =>
  KV_ROOT_TOKEN === undefined && KV_TOKEN_KEYS === undefined;

/** Returns the access control of the Worker; null if it is open. */
export async function accessOf(env: EdgeBindings): Promise<Access | null> {
  if (isOpen(env)) return null;
  const known = isolateAccess.get(env);
  if (known !== undefined) return known;
  try {
    const keys = (await readAccessKeys(env))!;
    const access = { keys, verifier: new TokenVerifier(keys) };
    isolateAccess.set(env, access);
    return access;
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new Problem("misconfigured", `${reason}; correct the secret and deploy again`);
  }
}

/** Everybody, in a store without access control. */
export const anybody: Principal = {
  id: "",
  credential: "token",
  scope: null,
  expiresMs: null,
  grant: null,
};

/**
 * Finds out who sends a request. Requests for data without a valid token end here; other paths are
 * public, and their handlers need no principal.
 */
export function authenticate(c: Context<EdgeEnv>, next: Next): Promise<void> {
  if (isOpen(c.env)) {
    c.set("principal", anybody);
    return next();
  }
  // Only a client with a binding names this namespace. Its binding leads to the default entrypoint.
  const isFromBinding = c.req.path.startsWith("/v1/ns/_/");
  return authenticateWithToken(c, next, isFromBinding ? missingProps : missingToken);
}

/**
 * Does the same for a request through a service binding, whose props take the place of a token.
 */
export async function authenticateBinding(c: Context<EdgeEnv>, next: Next): Promise<void> {
  const props = readProps(c.executionCtx);
  if (props === null)
    return isOpen(c.env) ? authenticate(c, next) : authenticateWithToken(c, next, missingProps);
  // Invalid secrets stop the store for all callers.
  await accessOf(c.env);
  c.set("principal", principalOf(props));
  return next();
}

/** @param ifMissing the error for a request without a token. */
async function authenticateWithToken(
  c: Context<EdgeEnv>,
  next: Next,
  ifMissing: string,
): Promise<void> {
  if (!isForData(c)) return next();
  const access = (await accessOf(c.env))!;
  const credential = readCredential(c);
  if (credential === null) throw unauthorized(ifMissing);
  let principal: Principal | undefined;
  try {
    principal = await access.verifier.verify(credential.token);
    if (credential.isInUrl) checkTokenInUrl(principal);
    await admitToken(c, principal, next);
  } catch (error) {
    const isInvalid = error instanceof InvalidToken;
    const problem = isInvalid ? unauthorized(error.message, "invalid_token") : error;
    logRefusal(c, isInvalid ? error.caller : principal, problem);
    throw problem;
  }
}

const refusals: ReadonlySet<string> = new Set(["unauthorized", "forbidden", "rate_limited"]);

/**
 * Logs an error if it refuses a known caller, once a minute for each caller and code. The metrics can miss these
 * requests, because an isolate that refuses all requests calls no replica of their namespace.
 */
export function logRefusal(c: Context<EdgeEnv>, caller: Caller | undefined, error: unknown): void {
  if (caller === undefined || !(error instanceof Problem) || !refusals.has(error.code)) return;
  const namespace = namespaceInPath(c.req.path);
  if (!takeTurnAmong(error.code, caller.id, namespace)) return;
  const place = namespace === null ? "" : ` in ${namespace}`;
  console.warn(`the ${describeCaller(caller)} was refused${place}: ${messageOf(error)}`);
}

/** Only a health check that names a namespace reads data. Others must not depend on the token of a monitor. */
function isForData({ req }: Context<EdgeEnv>): boolean {
  const { path } = req;
  if (path === "/readyz") return req.query("ns") !== undefined;
  return path.startsWith("/v1/") || isWorkersKvPath(path) || path === "/metrics";
}

export const missingToken =
  "this store requires a token: send it as Authorization: Bearer TOKEN; the store sends no challenge for Basic authentication, so a client must send its password without one";

/** The runtime shows missing props as `{}`, so empty props cannot grant anything. */
const missingProps =
  "this store has access control, so a binding needs props with at least one field ({} counts as none): " +
  'use ctx.exports.Store({ props: { namespace: "default" } }) in the Worker of the store, ' +
  'or add entrypoint = "Store" and props = { namespace = "default" } to the service binding';

interface Credential {
  readonly token: string;
  readonly isInUrl: boolean;
}

/**
 * Reads the token of a request. Browsers cannot set the headers of an `EventSource` or a WebSocket,
 * so watches also accept it in the query, and as a subprotocol that begins with `bearer.`.
 */
function readCredential({ req }: Context<EdgeEnv>): Credential | null {
  const header = req.header("Authorization");
  if (header !== undefined) return { token: tokenInHeader(header, req.raw), isInUrl: false };
  if (!isWatchPath(req.path)) return null;
  const protocols = req.header("Sec-WebSocket-Protocol")?.split(",") ?? [];
  const carrier = protocols.map((each) => each.trim()).find(isTokenProtocol);
  if (carrier !== undefined) return { token: carrier.slice("bearer.".length), isInUrl: false };
  const inQuery = new URL(req.url).searchParams.get("token");
  return inQuery === null ? null : { token: inQuery, isInUrl: true };
}

function tokenInHeader(header: string, request: Request): string {
  const [, token] = /^Bearer +(\S+) *$/i.exec(header) ?? [];
  if (token !== undefined) return token;
  if (!/^Basic /i.test(header))
    throw unauthorized("Authorization must have the form: Bearer TOKEN");
  // After the challenge of a proxy, a browser adds the password to the requests of other sites too.
  const { headers } = request;
  if (headers.has("Origin") || headers.get("Sec-Fetch-Site")?.endsWith("-site"))
    throw unauthorized(
      "a request with the header Origin, or from another site, cannot use Basic authentication: send Bearer TOKEN",
    );
  const password = readBasic(request)?.password;
  if (password) return password;
  throw unauthorized("Basic authentication needs the token as its password: curl -u any:TOKEN");
}

/** True if a subprotocol that a client offers is the carrier of its token. */
export const isTokenProtocol = (name: string): boolean => /^bearer\./i.test(name);

/** Proxies, browsers and their extensions record URLs. */
function checkTokenInUrl({ scope }: Principal): void {
  if (scope?.can.size === 1 && scope.can.has("watch")) return;
  const detail = "the parameter token accepts only tokens whose only permission is watch";
  throw unauthorized(detail, "invalid_token");
}
