import type { Region } from "../../../src/base/regions.ts";
import type { World, TimedResponse } from "../../world/world.ts";

export const keysOf = (count: number, prefix = "k/"): string[] =>
  Array.from({ length: count }, (_, i) => prefix + String(i).padStart(6, "0"));

/** Returns the lines of an import whose values have `bytes` each. */
export const linesOf = (count: number, bytes: number, prefix?: string): string[] =>
  keysOf(count, prefix).map((key) => JSON.stringify({ key, value: "x".repeat(bytes) }));

export const importLines = (
  world: World,
  lines: readonly string[],
  { from = "enam", isolate = 0 }: { from?: Region; isolate?: number } = {},
): Promise<TimedResponse> =>
  world.succeed(from, "POST", "/import?format=jsonl&overwrite", {
    body: lines.join("\n"),
    isolate,
  });

/** Runs `work` while other clients put and get a key ten times a second. Returns the statuses of their failed requests. */
export async function failuresDuring(
  world: World,
  work: () => Promise<unknown>,
): Promise<number[]> {
  const state = { isDone: false };
  const requests: Promise<TimedResponse>[] = [];
  const sending = (async () => {
    for (; !state.isDone; await world.pause(100))
      requests.push(
        world.ask("enam", "PUT", "/keys/small", { body: "x", isolate: 1 }),
        world.ask("enam", "GET", "/keys/a?consistency=any", { isolate: 2 }),
      );
  })();
  await work().finally(() => (state.isDone = true));
  await sending;
  return (await Promise.all(requests)).map(({ status }) => status).filter((each) => each >= 300);
}
