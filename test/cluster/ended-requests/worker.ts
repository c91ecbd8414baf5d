/** A store whose replicas can hold their calls. The test sets and reads `state` at `/state`. */
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import store, { Replica as StoreReplica } from "../../../src/worker.ts";

const state = {
  /** "search": client calls fail, and leader checks are held. "slow": client calls are held. */
  mode: "healthy",
  held: 0,
  arrived: 0,
  disconnected: 0,
};

export class Replica extends StoreReplica {
  override async fetch(request: Request): Promise<Response> {
    const { mode } = state;
    const { pathname } = new URL(request.url);
    const isClient = pathname === replicaPaths.client;
    if (mode === "search" && isClient) return new Response("down", { status: 503 });
    if (mode === "search" ? pathname === replicaPaths.checkLeader : mode === "slow" && isClient) {
      state.held++;
      while (state.mode === mode) await scheduler.wait(10);
    }
    return super.fetch(request);
  }
}

export default {
  async fetch(request, env, context) {
    const { pathname } = new URL(request.url);
    if (pathname === "/state") {
      if (request.method === "PUT")
        Object.assign(state, { mode: await request.text(), held: 0, arrived: 0, disconnected: 0 });
      return Response.json(state);
    }
    state.arrived++;
    request.signal.addEventListener("abort", () => state.disconnected++);
    return store.fetch(request, env, context);
  },
} satisfies typeof store;
