/** Records the calls of a Worker to its objects. */
import type { EdgeBindings } from "../../src/base/bindings.ts";
import { fromBytes } from "../../src/protocol/codec.ts";
import type { OtherWorker } from "../../test/world/world.ts";

export interface Call {
  /** The object, and the types of the requests or else the path. */
  readonly about: string;
  readonly startMs: number;
  /** Infinity until the call ends. */
  endMs: number;
}

/** Returns a `fetch` for the Worker that appends each of its calls to `calls`. */
export function recordCalls(fetch: OtherWorker["fetch"], calls: Call[]): OtherWorker["fetch"] {
  // The Worker keeps the state of an isolate by the identity of its bindings.
  const wrapped = new WeakMap<EdgeBindings, EdgeBindings>();
  return (request, env, context) => {
    if (!wrapped.has(env)) wrapped.set(env, { ...env, REPLICA: recording(env.REPLICA, calls) });
    return fetch(request, wrapped.get(env)!, context);
  };
}

function recording(objects: EdgeBindings["REPLICA"], calls: Call[]): EdgeBindings["REPLICA"] {
  const get = (id: DurableObjectId, options: object) => {
    const stub = objects.get(id, options);
    return {
      fetch(url: string, init: RequestInit): Promise<Response> {
        const about = `${String(id)} ${describe(url, init)}`;
        const call = { about, startMs: Date.now(), endMs: Infinity };
        calls.push(call);
        return stub.fetch(url, init).finally(() => (call.endMs = Date.now()));
      },
    };
  };
  const idFromName = (name: string): DurableObjectId => objects.idFromName(name);
  return { idFromName, get } as unknown as EdgeBindings["REPLICA"];
}

function describe(url: string, { body }: RequestInit): string {
  const { requests }: { requests?: readonly { type: string }[] | null } =
    body instanceof Uint8Array ? fromBytes<object>(body) : {};
  if (!requests) return new URL(url).pathname;
  return requests.map(({ type }) => type).join() || "empty batch";
}

/**
 * The number of calls for which a request has waited in sequence until `endMs`. Each step follows the call that has ended
 * last before it, so calls that only run beside the others do not count.
 */
export function countSequential(calls: readonly Call[], endMs: number): number {
  const ended = calls.filter((each) => each.endMs <= endMs && each.startMs < endMs);
  const lastMs = Math.max(...ended.map((each) => each.endMs));
  const last = ended.filter((each) => each.endMs === lastMs);
  return Math.max(0, ...last.map(({ startMs }) => 1 + countSequential(calls, startMs)));
}
