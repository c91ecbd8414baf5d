import type { DiskScans } from "../checks/disk-scans.ts";
import type { Faults } from "../faults.ts";
import { type Call, isOk } from "../history.ts";
import { homes } from "../plan.ts";
import type { Place, Scene } from "../scene.ts";
import { type Json, show } from "../shown.ts";
import { hour, minute, second } from "../time.ts";
import type { ApiRequest, Http } from "./http.ts";
import type { Reads } from "./reads.ts";
import type { Watches } from "./watches.ts";

/** Changes the settings and the members of the namespace, compacts it and deletes it. */
export class Operator {
  readonly #scene: Scene;
  readonly #http: Http;
  readonly #reads: Reads;
  readonly #watches: Watches;
  readonly #faults: Faults;
  readonly #disks: DiskScans;

  constructor(
    scene: Scene,
    http: Http,
    reads: Reads,
    watches: Watches,
    faults: Faults,
    disks: DiskScans,
  ) {
    this.#scene = scene;
    this.#http = http;
    this.#reads = reads;
    this.#watches = watches;
    this.#faults = faults;
    this.#disks = disks;
  }

  /** Creates the namespace with the store's regions in another order. */
  async createElsewhere(): Promise<void> {
    const body = show({ regions: this.#scene.plan.regions.toReversed() });
    await this.#http.send(this.#scene.rootPlace(), { method: "PUT", path: "", body });
  }

  async setHistory(at: Place): Promise<void> {
    const keepMs = this.#scene.dice.pick([
      null,
      null,
      5 * second,
      10 * minute,
      5 * hour,
      30 * hour,
    ]);
    const request =
      keepMs === null ? { method: "DELETE" } : { method: "PUT", query: { keep: keepMs / second } };
    this.#scene.history.retentions.push({
      call: await this.#http.send(at, { ...request, path: "/history" }),
      keepMs,
    });
  }

  async compact(at: Place): Promise<void> {
    const first = await this.#http.send(at, { method: "POST", path: "/compact" });
    let call = first;
    for (
      let pauseMs = 500;
      isOk(first) && call.json?.done !== true && pauseMs < 5 * minute;
      pauseMs *= 2
    ) {
      await this.#scene.world.pause(pauseMs);
      call = await this.#http.send(this.#scene.place(), {
        method: "POST",
        path: "/compact",
        query: { index: first.json.index },
        fault: null,
      });
    }
    if (call.json?.done === true)
      this.#disks.scan(
        first.beganMs,
        (call.json.replicas as Json[]).map(({ id }) => `shop/${id}`),
      );
    else if (
      isOk(call) &&
      !this.#faults.hasLostDisk &&
      this.#scene.history.isCalm(first.beganMs - 15 * minute, call.endedMs)
    )
      this.#scene.history.find("compaction", `${first.name} is not done: ${call.text}`);
  }

  async deleteNamespace(at: Place): Promise<void> {
    if (this.#scene.dice.chance(85)) await this.#watches.catchUp();
    const call = await this.#http.send(at, {
      method: "DELETE",
      path: "",
      // The oracle expects the tokens to outlive the namespace.
      query: { confirm: "shop", revoke_tokens: "false" },
    });
    this.#scene.history.deletions.push(call);
    if (isOk(call)) this.#scene.history.count("deletions");
    await this.#reads.list(
      at,
      { level: this.#scene.dice.pick(["bounded", "linearizable"] as const), past: null },
      "k/",
    );
    if (this.#scene.dice.chance(30)) await this.#http.send(at, { method: "PUT", path: "" });
  }

  async changeCluster(at: Place): Promise<void> {
    const { dice } = this.#scene;
    const listed = await this.#http.send(at, { method: "GET", path: "/cluster/members" });
    if (!isOk(listed)) return;
    const voters = (listed.json.members as Json[]).filter(({ role }) => role === "voter");
    const { id } = dice.pick(voters);
    const { isSparse } = this.#scene.plan;
    const request = dice.weighted<ApiRequest>([
      [5, { method: "POST", path: "/cluster/leader", body: show({ replica: id }) }],
      [
        4,
        {
          method: "POST",
          path: "/cluster/members",
          body: show({ replaces: id, region: dice.pick(homes) }),
        },
      ],
      [
        listed.json.members.length < 5 && !isSparse ? 1 : 0,
        { method: "POST", path: "/cluster/members", body: show({ region: dice.pick(homes) }) },
      ],
      [
        voters.length > 3 && !isSparse && !this.#faults.hasLostDisk ? 2 : 0,
        { method: "DELETE", path: `/cluster/members/${id}` },
      ],
    ]);
    const call = await this.#http.send(at, request);
    this.#scene.history.clusterChanges.push(call);
    if (isOk(call)) this.#scene.history.count("changes of the leader or the members");
  }

  /**
   * Loses all replicas but one, which has the whole log, and rebuilds the group.
   *
   * @param traffic runs between the loss and the rebuild.
   */
  async rebuild(traffic: () => Promise<void>): Promise<void> {
    const { dice, history, world } = this.#scene;
    const post = (path: string, body: object): Promise<Call> =>
      this.#http.send(this.#scene.place(), { method: "POST", path, body: show(body), fault: null });
    await this.#scene.settle();
    await world.pause(dice.pick([2 * second, minute]));
    const status = await this.#http.send(this.#scene.place(), {
      method: "GET",
      path: "/cluster",
      fault: null,
    });
    const replicas: Json[] = status.json.replicas ?? [];
    if (
      new Set(replicas.map(({ lastLogIndex }) => lastLogIndex)).size !== 1 ||
      status.json.leader === null
    )
      return;
    const survivor: string = dice.pick(replicas).id;
    const lost = replicas.map(({ id }) => id as string).filter((id) => id !== survivor);
    this.#faults.loseForGood(lost);
    await traffic();
    const confirm = "I accept that acknowledged writes may be lost";
    const call = await post("/cluster/rebuild", { survivor, lost, confirm });
    if (!isOk(call)) throw new Error(`${call.name} has failed: ${call.text}`);
    history.rebuilds.push(call);
    history.count("rebuilds");
    await this.#watches.catchUp();
    for (const region of [dice.pick(homes), dice.pick(homes)])
      history.clusterChanges.push(await post("/cluster/members", { region }));
    this.#faults.heal();
  }
}
