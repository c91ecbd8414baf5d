/** Once an import has reported its result, no delayed copy of it changes anything. */
import { expect, test } from "vitest";
import type { ImportLine } from "../../../src/admin/import/lines.ts";
import type { ImportEffect } from "../../../src/admin/import/run.ts";
import { addKeys } from "../../../src/admin/import/send.ts";
import { addUpload } from "../../../src/admin/import/upload.ts";
import type { Stopped } from "../../../src/admin/operation.ts";
import { Connection } from "../../../src/client/connection.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";
import { keysOf, linesOf } from "./bulk-keys.ts";

type Send = () => Promise<Response>;

/** @param intercept decides what happens to each request of the import, which it gets with its number and URL. */
function connect(
  world: World,
  intercept: (send: Send, number: number, url: string) => Promise<Response> = (send) => send(),
  namespace = "shop",
): Connection {
  const binding = world.binding("enam");
  let requests = 0;
  const fetch = (url: string, init: RequestInit = {}) => {
    // The store does not notice that the client has given up.
    const send = () => binding.fetch(url, { ...init, signal: null });
    const response = url.includes("/import") ? intercept(send, ++requests, url) : send();
    const aborted = Promise.withResolvers<never>();
    init.signal?.addEventListener("abort", () => aborted.reject(init.signal!.reason));
    return Promise.race([response, aborted.promise]);
  };
  return new Connection({ fetch }, namespace, { retryMs: 120_000, warn() {} });
}

async function* fileOf(others: number): AsyncGenerator<ImportLine> {
  const keys = ["twice", "edited", "deleted", ...keysOf(others), "twice"];
  for (const [i, key] of keys.entries())
    yield { type: "key", text: JSON.stringify({ key, value: `line ${i + 1}` }), place: "" };
}

/** Changes imported keys, lets the late copies arrive, and expects them to change nothing. */
async function expectNoChange(world: World, arrive: () => Promise<unknown>, lines: number) {
  await world.succeed("enam", "PUT", "/keys/edited", { body: "after the import" });
  await world.succeed("enam", "DELETE", "/keys/deleted");
  const before = await revisionOf(world);
  await arrive();
  expect(await revisionOf(world)).toBe(before);
  expect((await world.succeed("enam", "GET", "/keys/twice")).text).toBe(`line ${lines}`);
}

const count = async (world: World) =>
  JSON.parse((await world.succeed("enam", "GET", "/keys?count&prefix=k/")).text);

const revisionOf = async (world: World) => (await count(world)).revision;

const drop = () => Promise.reject(new Error("connection reset"));

test.each([
  [5000, 9000, false],
  [24_000, 45_000, true],
  [40_000, 90_000, true],
])("For %i ms, calls to replicas arrive %i ms late; overwrite: %s", (faultMs, degree, overwrite) =>
  inWorld({}, async (world) => {
    world.degrade({ from: "*", to: "*", callers: "edges", kind: "latency", degree });
    void world.pause(faultMs).then(() => world.heal());
    const result = await addKeys(connect(world), fileOf(200), { overwrite });
    expect(result).toMatchObject({ imported: 204, kept: 0 });
    await expectNoChange(world, () => world.pause(2 * degree), 204);
  }),
);

test.each([false, true])("Whole requests arrive after their retry; overwrite: %s", (overwrite) =>
  inWorld({}, async (world) => {
    const copies: Send[] = [];
    const connection = connect(world, (send, n) => (copies.push(send), n < 3 ? drop() : send()));
    await addKeys(connection, fileOf(200), { overwrite });
    const top = JSON.parse((await world.succeed("enam", "GET", "/cluster/top")).text);
    expect(top.writes.total).toBeLessThan(300);
    // The third one is a duplicate of the request that has succeeded.
    await expectNoChange(world, () => Promise.all(copies.map((send) => send())), 204);
  }),
);

test("A late request does not bring a deleted namespace back", () =>
  inWorld({}, async (world) => {
    const copies: Send[] = [];
    const connection = connect(world, (send, n) => (copies.push(send), n < 2 ? drop() : send()));
    await addKeys(connection, fileOf(1));
    await world.succeed("enam", "DELETE", "/v1/ns/shop?confirm=shop");
    for (const send of copies) await send();
    expect((await world.ask("enam", "GET", "/v1/ns/shop")).status).toBe(404);
    // The first floor of the next import is too old as well.
    expect(await addKeys(connect(world), fileOf(1))).toMatchObject({ imported: 5, kept: 0 });
  }));

test("A late request does not bring a deleted namespace back with the parts of a large value", () =>
  inWorld({}, async (world) => {
    await world.succeed("enam", "DELETE", "/v1/ns/shop?confirm=shop");
    const body = linesOf(1, 1_100_000).join();
    await world.ask("enam", "POST", "/import?format=jsonl&overwrite&attempt=a.0.1", { body });
    expect((await world.ask("enam", "GET", "/v1/ns/shop")).status).toBe(404);
  }));

test.each(["never existed", "was deleted"])(
  "A retry stops the first request if the namespace %s",
  (state) =>
    inWorld({}, async (world) => {
      const name = state === "was deleted" ? "shop" : "new";
      if (name === "shop") await world.succeed("enam", "DELETE", "/v1/ns/shop?confirm=shop");
      const copies: Send[] = [];
      // The first attempt of each request is late.
      const connection = connect(
        world,
        (send, _, url) =>
          /attempt=[^&]*\.1(&|$)/.test(url) ? (copies.push(send), drop()) : send(),
        name,
      );
      expect(await addKeys(connection, fileOf(1))).toMatchObject({ imported: 5 });
      await world.succeed("enam", "DELETE", `/v1/ns/${name}/keys/deleted`);
      for (const send of copies) await send();
      expect((await world.ask("enam", "GET", `/v1/ns/${name}/keys/deleted`)).status).toBe(404);
    }),
);

test.each([false, true])(
  "An import survives a connection that drops while the store writes; overwrite: %s",
  (overwrite) =>
    inWorld({}, async (world) => {
      const connection = connect(world, (send, n) =>
        n > 1 ? send() : (void send(), world.pause(250).then(drop)),
      );
      const result = await addKeys(connection, fileOf(1500), { overwrite });
      expect(result).toMatchObject({ imported: 1504, kept: 0 });
      expect((await count(world)).count).toBe(1500);
      await expectNoChange(world, () => world.pause(10_000), 1504);
    }),
);

const uploadOf = (keys: number) => ({ bytes: Buffer.from(linesOf(keys, 5).join("\n")) });

test("An import continues at the next line once the store has refused its floor", () =>
  inWorld({}, async (world) => {
    const importing = addUpload(connect(world), uploadOf(1500));
    await world.pause(400);
    // A deletion leaves all floors behind, as 32,768 other writes would.
    await world.succeed("enam", "DELETE", "/v1/ns/shop?confirm=shop");
    expect(await importing).toMatchObject({ imported: 1500, kept: 0 });
    const { keys } = JSON.parse((await world.succeed("enam", "GET", "/keys?limit=1")).text);
    expect(keys[0].name).not.toBe("k/000000");
    expect(Number(keys[0].name.slice(2)) + (await count(world)).count).toBe(1500);
  }));

test.each([false, true])(
  "An import that is cancelled three times over a slow link counts all stored keys; overwrite: %s",
  (overwrite) =>
    inWorld({ weather: { roundTripMs: () => 400, jitter: 0 } }, async (world) => {
      // A file takes 3 s to arrive, also after its sender has given up.
      const connection = connect(world, (send, _, url) =>
        url.includes("overwrite=") ? world.pause(3000).then(send) : send(),
      );
      const upload = uploadOf(6000);
      let earlier: ImportEffect | undefined;
      const totals: number[] = [];
      for (const moment of ["progress", "progress", "upload"]) {
        const stop = new AbortController();
        if (moment === "upload") void world.pause(2500).then(() => stop.abort());
        const control = { overwrite, earlier, signal: stop.signal, onProgress: () => stop.abort() };
        earlier = await addUpload(connection, upload, control).then(
          () => expect.unreachable(),
          (reason: unknown) => (reason as Stopped<ImportEffect>).effect,
        );
        await world.pause(60_000);
        totals.push((await count(world)).count);
        expect(earlier).toMatchObject({ imported: totals.at(-1), isUncertain: false });
      }
      expect([totals[0]! < totals[1]!, totals[2]]).toEqual([true, totals[1]]);
      const result = await addUpload(connection, upload, { overwrite, earlier });
      expect(result).toMatchObject({ imported: 6000, kept: 0 });
    }),
);

test("A resumed import stores the last row of a key, and keeps the writes of others", () =>
  inWorld({ weather: { roundTripMs: () => 400, jitter: 0 } }, async (world) => {
    const row = (key: string, value: string) => JSON.stringify({ key, value });
    // The store writes the first 4 MB before it reads on.
    const lines = [row("twice", "first"), row("edited", "file"), ...linesOf(50, 100_000)];
    const upload = { bytes: Buffer.from([...lines, row("twice", "last")].join("\n")) };
    const stop = new AbortController();
    const control = { signal: stop.signal, onProgress: () => stop.abort() };
    const earlier = await addUpload(connect(world), upload, control).then(
      () => expect.unreachable(),
      (reason: unknown) => (reason as Stopped<ImportEffect>).effect,
    );
    expect((await world.succeed("enam", "GET", "/keys/twice")).text).toBe("first");
    await world.succeed("enam", "PUT", "/keys/edited", { body: "meanwhile" });
    const result = await addUpload(connect(world), upload, { earlier });
    expect(result).toMatchObject({ imported: 52, keptNames: ["edited"] });
    expect((await world.succeed("enam", "GET", "/keys/twice")).text).toBe("last");
  }));

test("Cancelling stops the store, and counts the keys that it has written", () =>
  inWorld({ weather: { roundTripMs: () => 400, jitter: 0 } }, async (world) => {
    const stop = new AbortController();
    const control = { signal: stop.signal, onProgress: () => stop.abort() };
    const error = await addUpload(connect(world), uploadOf(4000), control).then(
      () => expect.unreachable(),
      (reason: unknown) => reason as Stopped<ImportEffect>,
    );
    expect(error.cause).toBe(stop.signal.reason);
    await world.pause(60_000);
    expect(error.effect).toMatchObject({
      imported: (await count(world)).count,
      isUncertain: false,
    });
    expect(error.effect.imported).toBeLessThan(4000);
  }));
