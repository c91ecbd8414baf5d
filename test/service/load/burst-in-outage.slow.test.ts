/** The bindings of an isolate share a window of open requests, but only a success in its own namespace releases a refused write. */
import { expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { createApp } from "../../../src/edge/app.ts";
import { Replica } from "../../../src/worker.ts";
import { burst } from "../../support/clients/burst.ts";
import { World } from "../../world/world.ts";

type Open = (namespace: string) => QuorumKV;

function withBindings(work: (open: Open, world: World) => Promise<void>) {
  const app = createApp({ isForBindings: true });
  const world = new World({
    regions: ["enam", "wnam", "weur"],
    vars: { SLEEP_AFTER_MS: "1000" },
    hasLightBodies: true,
    worker: {
      objectClass: Replica,
      fetch(request, env, context) {
        const props = { namespace: request.headers.get("Props-Namespace") };
        return app.fetch(request, env, Object.create(context, { props: { value: props } }));
      },
    },
  });
  /** As in Workers, all bindings have the same `fetch`, and only their props name the namespace. */
  function fetch(this: { namespace: string }, url: string, init: RequestInit): Promise<Response> {
    (init.headers as Headers).set("Props-Namespace", this.namespace);
    return world.fetch("enam", "", url.slice(url.indexOf("/v1/")), { ...init, signal: null });
  }
  const open: Open = (namespace) =>
    new QuorumKV({ namespace, fetch } as never, { timeout: "5s", warn: () => {} });
  return world.run(async () => {
    for (let i = 0; i < 4; i++) await open("shop").put("a", "1");
    world.setCapacity({});
    for (const name of ["other", "shop"])
      for (let i = 0; i < 4; i++) await open(name).put("a", "1");
    await work(open, world);
  });
}

/** Makes 600 puts through some bindings, while another namespace gets ten calls a second. Returns the errors of the puts. */
async function putBeside(open: Open, world: World, bindings: number, key: string) {
  const [shops, other] = [Array.from({ length: bindings }, () => open("shop")), open("other")];
  const errors = burst(600, (i) => shops[i % bindings]!.put(`k${i}`, "1"));
  for (let i = 0; i < 50; i++, await world.pause(100)) void other.get(key).catch(() => {});
  return errors;
}

test.for([
  [1, "a"],
  [1, "missing"],
  [600, "a"],
] as const)(
  "The refused writes of %i bindings stay not_applied while another namespace reads the key %s",
  ([bindings, key]) =>
    withBindings(async (open, world) => {
      for (const id of ["1", "2", "3"]) world.strike(id, "silent");
      const errors = await putBeside(open, world, bindings, key);
      expect(errors).toHaveLength(600);
      // An isolate admits 256 requests, and the retry budget allows about 20 more.
      expect(errors.filter(({ outcome }) => outcome === "unknown").length).toBeLessThanOrEqual(300);
    }),
);

test("A burst of writes over many bindings continues after the successes of its own namespace", () =>
  withBindings(async (open, world) => expect(await putBeside(open, world, 600, "a")).toEqual([])));

test.for<[string, (kv: QuorumKV, key: string) => Promise<unknown>]>([
  ["gets that find no key", (kv, key) => kv.get(key)],
  ["locks", (kv, key) => kv.lock(key).then((lock) => lock.release())],
])("A burst of %s continues over many bindings", ([, call]) =>
  withBindings(async (open) =>
    expect(await burst(500, (i) => call(open("shop"), `k${i}`))).toEqual([]),
  ),
);
