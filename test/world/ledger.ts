/**
 * Runs the unchanged combiner of docs/examples/ledger in the world. Its objects have cold starts, faults and a bill as
 * replicas do. The world has one class of objects and no RPC, so the name selects the class, and a fetch carries `run`.
 */
import type { Command } from "../../docs/examples/ledger/src/auction.ts";
import {
  Combiner,
  type CombinerEnv,
  type Receipt,
  send,
} from "../../docs/examples/ledger/src/combiner.ts";
import { createApp } from "../../src/edge/app.ts";
import type { EdgeBindings } from "../../src/base/bindings.ts";
import type { Region } from "../../src/base/regions.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { replicaOrigin } from "../../src/protocol/replica-call.ts";
import { Replica } from "../../src/worker.ts";
import type { World, OtherWorker } from "./world.ts";

type Call = Parameters<Combiner["run"]>;

/** Sees each request of a combiner to the store, and can delay it or lose its response. */
export type Interceptor = (
  request: { readonly object: string; readonly isCommit: boolean },
  forward: () => Promise<Response>,
) => Promise<Response>;

const store = createApp();
const lifetime = { waitUntil: () => {} } as unknown as ExecutionContext;

/** Returns the option `worker` of a world. The combiners of the record `lot` are named `combiner/REGION/lot`. */
export function ledgerWorker(
  timeoutMs: number,
  intercept: Interceptor = (_, forward) => forward(),
): OtherWorker {
  function createObject(ctx: DurableObjectState, env: EdgeBindings): object {
    const object = ctx.id.name!;
    if (!object.startsWith("combiner/")) return new Replica(ctx, env);
    // The store's edge runs inside the object: it has no `cf`, starts without knowledge, and shares the object's faults.
    const fetch = (url: string, init: RequestInit): Promise<Response> => {
      const isCommit = typeof init.body === "string" && init.body.includes('"op":"put"');
      // A real binding takes the namespace from its props.
      const request = new Request(url.replace("/ns/_/", "/ns/default/"), init);
      return intercept({ object, isCommit }, async () => store.fetch(request, env, lifetime));
    };
    const exports = { Store: () => ({ fetch }) };
    const combiner = new Combiner(Object.assign(ctx, { exports }), envOf(env, timeoutMs));
    return {
      fetch: async (request: Request) =>
        new Response(toBytes(await combiner.run(...fromBytes<Call>(await request.arrayBuffer())))),
    };
  }
  return {
    objectClass: createObject as unknown as OtherWorker["objectClass"],
    async fetch(request, env, context) {
      if (!request.url.endsWith("/send")) return store.fetch(request, env, context);
      return Response.json(await send(envOf(env, timeoutMs), ...(await request.json<Call>())));
    },
  };
}

function envOf({ REPLICA }: EdgeBindings, timeoutMs: number): CombinerEnv {
  const getByName = (name: string, options: DurableObjectNamespaceGetDurableObjectOptions) => ({
    async run(...call: Call): Promise<Receipt> {
      const stub = REPLICA.get(REPLICA.idFromName(`combiner/${name}`), options);
      const response = await stub.fetch(`${replicaOrigin}/run`, {
        method: "POST",
        body: toBytes(call),
      });
      return fromBytes(await response.arrayBuffer());
    },
  });
  return { COMBINER: { getByName } as unknown as CombinerEnv["COMBINER"], TIMEOUT_MS: timeoutMs };
}

/** Calls the example's `send` for the record `lot`, in a Worker of a region. */
export async function sendFrom(
  world: World,
  from: Region,
  id: string,
  command: Command,
): Promise<Receipt> {
  const body = JSON.stringify(["lot", id, command]);
  return (await world.fetch(from, "POST", "/send", { body })).json();
}
