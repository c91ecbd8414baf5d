/** Checks that no data of a deleted namespace reaches the next owner of its name. */
import type { Clients } from "../clients/clients.ts";
import type { Scene } from "../scene.ts";
import { second } from "../time.ts";

const secret = "of the earlier owner";
const readRounds = 10;
const readIntervalMs = 100;

/** Must be at the end of a walk, because the oracle does not get these requests. */
export async function checkNextOwner(scene: Scene, { http }: Clients): Promise<void> {
  const { world, history } = scene;
  const { region, isolate } = scene.rootPlace();
  const ask = (method: string, path: string, body: string | null = null) =>
    world.ask(region, method, path, { isolate, body, headers: http.authorization(null) });
  // The first owner has the long log of the walk, whose compaction deletes its rows at once. The second has a short one.
  for (let owner = 1; owner <= 2; owner++) {
    const put = await ask("PUT", "/keys/owner", secret);
    if (put.status >= 300) return;
    const revision = Number(put.headers.get("KV-Revision"));
    const paths = [
      `/watch?from=${revision - 1}&wait=0`,
      `/keys/owner?revision=${revision}`,
      "/keys/owner?consistency=any",
      "/keys/owner?consistency=bounded&max_staleness=1h",
      "/export",
    ];
    const findSecret = async (): Promise<string[]> => {
      const responses = await Promise.all(paths.map((path) => ask("GET", path)));
      return paths.filter((_, i) => responses[i]!.text.includes(secret));
    };
    history.count("reads of data before its deletion", (await findSecret()).length);
    await world.pause(15 * second);
    if ((await ask("DELETE", "?confirm=shop")).status >= 300) return;
    // A replica may drop the deleted rows before the creation has responded, so the reads begin at once and are repeated.
    const reads = [ask("PUT", "").then(findSecret)];
    for (let round = 0; round < readRounds; round++) {
      reads.push(findSecret());
      await world.pause(readIntervalMs);
    }
    const leaks = await Promise.all(reads);
    for (const path of new Set(leaks.flat()))
      history.find("next owner", `GET ${path} shows a value of owner ${owner}`);
    history.count("changes of the owner");
  }
}
