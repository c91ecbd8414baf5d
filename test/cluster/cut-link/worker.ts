/** A store whose edge cannot reach one replica. `PUT /cut` names that replica's object, and returns the calls since the last one. */
import { fromBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import store from "../../../src/worker.ts";

export { Replica } from "../../../src/worker.ts";

let cut = "";
const calls: string[] = [];

/** Returns the type of the first request in a batch. */
const typeOf = (batch): string => batch.requests[0]?.type ?? "ping";

/** Rejects when the caller gives up. The timer keeps workerd from ending the request as hung. */
async function hang(signal: AbortSignal): Promise<never> {
  for (;;) await scheduler.wait(60_000, { signal });
}

function withCutLink({ REPLICA, ...vars }) {
  const get = (id: DurableObjectId, options) => ({
    fetch(url: string, init) {
      if (id.name === cut) {
        if (url.endsWith(replicaPaths.client)) calls.push(`lost ${typeOf(fromBytes(init.body))}`);
        return hang(init.signal);
      }
      if (url.endsWith(replicaPaths.relay)) {
        const { path, body } = fromBytes(init.body);
        if (path === replicaPaths.client) calls.push(`relayed ${typeOf(fromBytes(body))}`);
      }
      return REPLICA.get(id, options).fetch(url, init);
    },
  });
  return { ...vars, REPLICA: { get, idFromName: (name: string) => REPLICA.idFromName(name) } };
}

/** The store keeps its knowledge of the replicas for each environment. */
let edge;

export default {
  async fetch(request, env, context) {
    if (new URL(request.url).pathname !== "/cut")
      return store.fetch(request, (edge ??= withCutLink(env)), context);
    cut = await request.text();
    return Response.json(calls.splice(0));
  },
} satisfies typeof store;
