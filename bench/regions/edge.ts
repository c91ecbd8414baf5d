/** The process of an edge: the deployed Worker, whose requests come from the region `CLIENT_REGION`. */
import { envWithoutDelays, regionLocations } from "../../src/cluster/worker/local-network.ts";
import type { Region } from "../../src/base/regions.ts";
import type { ReplicaEnv } from "../../src/replica/replica.ts";
import worker from "../../src/worker.ts";

export { Replica } from "../../src/worker.ts";

export default {
  fetch(request, env, context) {
    const located = new Request(request, { cf: regionLocations[env.CLIENT_REGION] });
    // The Worker keeps its knowledge of namespaces by the binding of the replicas, so with a new binding it has none.
    const own = request.headers.has("Bench-New-Isolate") ? envWithoutDelays(env) : env;
    return worker.fetch(located as typeof request, own, context);
  },
} satisfies ExportedHandler<ReplicaEnv & { readonly CLIENT_REGION: Region }>;
