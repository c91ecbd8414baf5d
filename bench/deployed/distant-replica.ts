/** The process of a replica that is 150 ms away from the edge. The replicas stay near each other. */
import replica from "./replica.ts";

export { Replica } from "./replica.ts";

const roundTripMs = 150;

export default {
  async fetch(...[request, env]: Parameters<typeof replica.fetch>): Promise<Response> {
    const response = await replica.fetch(request, env);
    if (request.url.endsWith("/client")) await scheduler.wait(roundTripMs);
    return response;
  },
};
