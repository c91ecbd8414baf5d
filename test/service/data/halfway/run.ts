import { expect } from "vitest";
import worker, { Replica } from "../../../../src/worker.ts";
import { MemoryBucket } from "../../../support/edge/memory-bucket.ts";
import { replicas } from "../../../world/in-world.ts";
import { minute } from "../../../world/walk/time.ts";
import { World, type OtherWorker } from "../../../world/world.ts";
import { checkAbandoned, checkEnd } from "./checks.ts";
import { type Fault, isOfRequest } from "./faults.ts";
import type { Life } from "./lives.ts";
import { Operator } from "./operator.ts";
import { RequestFault } from "./request-fault.ts";
import { StorageFault } from "./storage-fault.ts";

// The first restore of a backup would load this file in real time.
await import("../../../../src/files/text/gzip.ts");

/** One life with one fault. Without a fault, it records the points of the life. */
export class Run {
  readonly storage: StorageFault;
  readonly requests: RequestFault;
  readonly #life: Life;
  /** The faults that take part. */
  readonly #active: readonly (StorageFault | RequestFault)[];
  readonly #operator: Operator;
  readonly #end = Promise.withResolvers<void>();

  constructor(life: Life, fault: Fault | null) {
    const world = new World({
      regions: replicas,
      vars: { OPEN_STORE: "on", SLEEP_AFTER_MS: "1000", ...life.vars },
      backups: new MemoryBucket().binding,
      hasLightBodies: true,
      worker: { fetch: worker.fetch, objectClass: Replica } as unknown as OtherWorker,
    });
    this.#life = life;
    this.storage = new StorageFault(world, fault);
    this.requests = new RequestFault(fault);
    if (fault === null) this.#active = [this.storage, this.requests];
    else this.#active = [isOfRequest(fault.type) ? this.requests : this.storage];
    world.interceptStorage(this.storage.intercept);
    this.#operator = new Operator({
      world,
      isGuarded: life.vars?.KV_ROOT_TOKEN !== undefined,
      fault: this.requests,
      afterCancel: async () => {
        if (fault?.type === "abandon") await checkAbandoned(this.#operator);
      },
    });
  }

  /** Rejects at the first wrong result. */
  run(): Promise<void> {
    return this.#operator.world.run(() => Promise.race([this.#live(), this.#end.promise]));
  }

  /** Ends the run without its checks. */
  skip(): void {
    this.#end.resolve();
  }

  async #live(): Promise<void> {
    const operator = this.#operator;
    const { world } = operator;
    world.deploy();
    if (this.#life.isNew !== true) await operator.put("first", "kept-first");
    // The third replica gets the value later.
    await world.pause(minute);
    await this.#life.prepare?.(operator);
    await world.pause(minute);
    for (const each of this.#active) each.isArmed = true;
    await this.#life.live(operator);
    await operator.rest(minute);
    for (const each of this.#active) each.isArmed = false;
    expect(this.storage.findings).toEqual([]);
    await checkEnd(operator);
  }
}
