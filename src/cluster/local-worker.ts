import { WorkerEntrypoint } from "cloudflare:workers";
import type { StoreProps } from "../edge/access/props.ts";
import { createApp } from "../edge/app.ts";
import type { EdgeBindings } from "../base/bindings.ts";
import { Problem } from "../base/problem.ts";
import { type Region, regions } from "../base/regions.ts";
import { discardBody } from "../edge/request/body.ts";
import { refuseBrowser } from "./worker/browser-hosts.ts";
import { controlRoutes } from "./worker/control.ts";
import { envFromRegion, envWithoutDelays, regionLocations } from "./worker/local-network.ts";
import { warnOfMergedSlashes } from "./worker/merged-slashes.ts";
import type { LocalVars } from "./vars.ts";

export { LocalReplica as Replica } from "./worker/local-replica.ts";

/** The region of the client, and so of the edge that serves it. */
const regionHeader = "Local-Region";

/** The deployed app with the control endpoints. */
const app = createApp().route("/_local", controlRoutes);
const bindingApp = createApp({ isForBindings: true });

/**
 * By region. Each is created once, because the app caches parsed settings by the identity of the
 * environment.
 */
const edges = new Map<string, EdgeBindings>();
let edgeWithoutDelays: EdgeBindings | null = null;

type LocalEnv = EdgeBindings & LocalVars;

/** Returns the environment of the edge in a region; null for the only one without delays. */
function edgeIn(region: Region | null, env: LocalEnv): EdgeBindings {
  if (region === null) return (edgeWithoutDelays ??= envWithoutDelays(env));
  return edges.getOrInsertComputed(region, () => envFromRegion(() => region, env));
}

/** As in the deployed Worker. Large backups use it. */
export class Store extends WorkerEntrypoint<LocalEnv, StoreProps> {
  override fetch(request: Request): Response | Promise<Response> {
    const { LOCAL_REGION: region = null } = this.env;
    return bindingApp.fetch(request, edgeIn(region as Region | null, this.env), this.ctx);
  }
}

/**
 * One edge, in the east of North America, or one in each region if the cluster simulates network
 * delays.
 */
export default {
  fetch: (request, env, context) => {
    const refusal = refuseBrowser(request, env.ALLOWED_HOSTS);
    if (refusal !== null) return respondAfterBody(request, refusal);
    warnOfMergedSlashes(request.url);
    if (env.LOCAL_REGION === undefined) {
      const located = new Request(request, { cf: regionLocations.enam });
      return app.fetch(located, edgeIn(null, env), context);
    }
    const region = request.headers.get(regionHeader) ?? env.LOCAL_REGION;
    if (!isRegion(region)) {
      const detail = `${regionHeader} must be one of ${regions.join(", ")}, not "${region}"`;
      const problem = new Problem("unsupported_header", detail);
      return respondAfterBody(request, problem.toResponse(new URL(request.url).pathname));
    }
    const located = new Request(request, { cf: regionLocations[region] });
    return app.fetch(located, edgeIn(region, env), context);
  },
} satisfies ExportedHandler<LocalEnv>;

/** Returns an error once the whole request has arrived, as the app does. */
async function respondAfterBody(request: Request, response: Response): Promise<Response> {
  await discardBody(request);
  return response;
}

const isRegion = (name: string): name is Region => (regions as readonly string[]).includes(name);
