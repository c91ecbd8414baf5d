/** A Worker whose requests share one client. Its store returns each key as the value, and counts its requests. */
import { DurableObject, env, WorkerEntrypoint } from "cloudflare:workers";
import { type Binding, QuorumKV } from "../../../src/client/index.ts";

let requests = 0;

export class Store extends WorkerEntrypoint {
  override async fetch(request: Request): Promise<Response> {
    requests++;
    const headers = { "KV-Revision": "1" };
    await scheduler.wait(5);
    if (request.method === "GET") return new Response(request.url.split("/").at(-1), { headers });
    const { keys } = await request.json<{ keys: string[] }>();
    const found = keys.map((name) => ({ name, found: true, value: name, metadata: null }));
    return Response.json({ keys: found }, { headers });
  }
}

const shared = new QuorumKV(env.STORE);

async function countCorrect(kv: QuorumKV, count: number): Promise<number> {
  const keys = Array.from({ length: count }, () => crypto.randomUUID());
  const values = await Promise.all(keys.map((key) => kv.get(key)));
  return values.filter((value, i) => value === keys[i]).length;
}

/** Replaces the method of a binding, as `vi.spyOn` does. */
const spyOn = (binding: Binding): Binding =>
  Object.defineProperty(binding, "fetch", { value: binding.fetch.bind(binding) });

/** This object aborts between the calls of its gets and the end of their turn. */
export class Aborting extends DurableObject {
  override fetch(): Response {
    void countCorrect(shared, 10);
    this.ctx.abort();
    return new Response();
  }
}

export default {
  async fetch(request: Request, _env: unknown, { exports }: ExecutionContext): Promise<Response> {
    const [, action, count] = new URL(request.url).pathname.split("/");
    if (action === "abandon") void countCorrect(shared, Number(count));
    if (action === "abort")
      await env.ABORTING.getByName("a")
        .fetch(request.url)
        .catch(() => {});
    const kv = {
      shared,
      exports: new QuorumKV(exports.Store),
      props: new QuorumKV(exports.Store({ props: {} })),
      spied: new QuorumKV(spyOn(exports.Store({ props: {} }))),
    }[action!];
    if (!kv) return Response.json({});
    const before = requests;
    const correct = await countCorrect(kv, Number(count));
    return Response.json({ correct, requests: requests - before });
  },
};
