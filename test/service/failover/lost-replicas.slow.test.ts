/** Deletions and exports of a namespace that has lost replicas. */
import { expect, test } from "vitest";
import { oceanMs } from "../../world/durations.ts";
import { inWorld } from "../../world/in-world.ts";

test("A DELETE of a new namespace that has lost its storage asks for a retry until it frees the name", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    const remove = async (): Promise<unknown> =>
      JSON.parse((await world.ask("enam", "DELETE", "?confirm=shop")).text);
    await world.succeed("enam", "DELETE", "?confirm=shop");
    await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
    // The group falls asleep, since a heartbeat on its way would tell a wiped follower of its peers.
    await world.pause(10_000);
    for (const id of ["1", "2", "3"]) world.wipe(id);
    world.forget();
    expect(await remove()).toMatchObject({
      status: 503,
      retryable: true,
      outcome: "not_applied",
      detail: expect.stringMatching(/still registered.* again in \d+ s/),
    });
    await world.pause(60_000);
    expect(await remove()).toMatchObject({ status: 404, outcome: "applied" });
    expect(await remove()).toMatchObject({ status: 404, outcome: "not_applied" });
    expect((await world.ask("enam", "PUT", "/keys/a", { body: "2" })).status).toBe(201);
  }));

test("A DELETE during a creation waits for it, and needs no retry", () =>
  inWorld({}, async (world) => {
    for (let delayMs = 0; delayMs < 600; delayMs += 40) {
      const path = `/v1/ns/n${delayMs}`;
      const creating = world.ask("enam", "PUT", path);
      await world.pause(delayMs);
      const { status } = await world.ask("enam", "DELETE", `${path}?confirm=n${delayMs}`);
      expect([204, 404]).toContain(status);
      await creating;
    }
  }));

test("An export from the last replica does not wait for the registry, and names its source", () =>
  inWorld({}, async (world) => {
    const firstLine = (text: string): unknown => JSON.parse(text.split("\n")[0]!);
    const { settings } = firstLine((await world.succeed("enam", "GET", "/export")).text) as {
      settings: object;
    };
    for (const region of ["wnam", "weur"] as const) world.strikeRegion(region, "dead");
    const { ms, text } = await world.succeed("enam", "GET", "/export?consistency=any");
    // The last replicas of the namespace and the registry are beside the edge.
    expect(ms).toBeLessThan(oceanMs);
    expect(firstLine(text)).toMatchObject({ settings });
  }));

test("An export keeps to its timeout while the registry is down", () =>
  inWorld({}, async (world) => {
    for (const id of ["1", "2", "3"]) world.replica(id, "_quorumkv").strike("silent");
    const timeoutMs = 1000;
    const { ms, text } = await world.succeed("enam", "GET", `/export?timeout=${timeoutMs}`);
    // The registry gets the timeout once, and the view needs round trips of its own.
    expect(ms).toBeLessThan(timeoutMs + 2 * oceanMs);
    expect(text).toContain('"done":true');
  }));

test("Negative numbers in an export never get the advice to try again", () =>
  inWorld({}, async (world) => {
    const { text } = await world.succeed("enam", "GET", "/export");
    const restore = async (field: string, query: string): Promise<number> => {
      const body = text.replaceAll(new RegExp(`"${field}":\\d+`, "g"), `"${field}":-1`);
      return (await world.ask("enam", "POST", `/import?replace${query}`, { body })).status;
    };
    for (const query of ["", "&restore=a&piece=1"])
      expect([await restore("count", query), await restore("revision", query)]).toEqual([400, 200]);
  }));
