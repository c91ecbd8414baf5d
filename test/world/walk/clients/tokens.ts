import type { Faults } from "../faults.ts";
import { isOk, type Token } from "../history.ts";
import type { Place, Scene } from "../scene.ts";
import { show } from "../shown.ts";
import { second } from "../time.ts";
import type { Http } from "./http.ts";
import type { Reads } from "./reads.ts";
import type { Watches } from "./watches.ts";
import type { Writes } from "./writes.ts";

/** Creates and revokes access tokens. `Scene.place` hands them to the other clients. */
export class Tokens {
  readonly #scene: Scene;
  readonly #http: Http;
  readonly #reads: Reads;
  readonly #writes: Writes;
  readonly #watches: Watches;
  readonly #faults: Faults;

  constructor(
    scene: Scene,
    http: Http,
    reads: Reads,
    writes: Writes,
    watches: Watches,
    faults: Faults,
  ) {
    this.#scene = scene;
    this.#http = http;
    this.#reads = reads;
    this.#writes = writes;
    this.#watches = watches;
    this.#faults = faults;
  }

  /** Returns null if the request has failed. */
  async create(at: Place): Promise<Token | null> {
    const { dice, history } = this.#scene;
    const canWrite = dice.chance(85);
    const can = ["read", "watch", ...(canWrite ? ["write"] : [])];
    const body = show({
      namespaces: ["shop"],
      prefixes: [""],
      can,
      ttl: dice.pick(["20s", "1h", "30d", "30d"]),
    });
    const call = await this.#http.send(at, { method: "POST", path: "/v1/tokens", body });
    if (!isOk(call)) return null;
    const { id, token: secret, expires } = call.json;
    const token = {
      id,
      secret,
      canWrite,
      expiresMs: expires * second,
      revocations: [],
      streams: [],
    };
    history.tokens.push(token);
    return token;
  }

  /** Revokes a token while one isolate has a watch with it and keeps using it, perhaps during a fault of the registry. */
  async revoke(at: Place): Promise<void> {
    const scene = this.#scene;
    const { dice, history, plan, world } = scene;
    const token = (dice.chance(50) ? history.tokens.at(-1) : null) ?? (await this.create(at));
    if (token === null) return;
    const user = { ...scene.place(), token };
    await (dice.chance(50) ? this.#watches.watchIdle(user) : this.#watches.watch(user));
    await this.#reads.read(user);
    const strike = (): void => {
      if (dice.chance(plan.faultPercent)) this.#faults.strikeRegistry(user.region);
    };
    strike();
    const call = await this.#http.send(at, { method: "DELETE", path: `/v1/tokens/${token.id}` });
    token.revocations.push(call);
    if (isOk(call)) history.count("revoked tokens");
    strike();
    const uses: Promise<unknown>[] = [];
    for (const afterMs of [dice.between(0, 5000), dice.between(5000, 10_000), 10_001]) {
      await world.pause(call.endedMs + afterMs - scene.nowMs);
      uses.push(dice.chance(50) ? this.#reads.read(user) : this.#writes.put(user));
    }
    await Promise.all([...uses, this.#reads.read({ ...scene.place(), token })]);
    await this.create(at);
  }
}
