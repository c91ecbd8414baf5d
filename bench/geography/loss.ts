import { table } from "../markdown.ts";
import { measureClients } from "./clients.ts";

/** Messages per thousand that are lost at the first attempt. */
const losses = [0, 1, 10, 50] as const;

/** Measures the effect of packet loss between regions. */
export async function measureLosses(): Promise<string> {
  const rows: string[][] = [];
  for (const lost of losses) {
    const taken = await measureClients(["enam", "wnam", "weur"], ["enam"], {
      seconds: 1000,
      weather: { lost },
    });
    const { put, linearizable } = taken.get("enam")!;
    const cells = [put, linearizable].flatMap(({ p50Ms, p99Ms, maxMs }) => [p50Ms, p99Ms, maxMs]);
    rows.push([`${lost / 10} %`, ...cells.map(String)]);
  }
  const figures = ["median", "99th", "longest"];
  const head = ["put", "read"].flatMap((what) => figures.map((figure) => `${what}, ${figure}`));
  return `**Packet loss.** A lost message is repeated two round trips later, as with TCP. Puts and \`linearizable\` reads near the leader
in enam, other replicas in wnam and weur.

${table(["lost", ...head], rows)}`;
}
