import { runScheduledBackups } from "../../../src/edge/backups/scheduled.ts";
import { handleWriterCall } from "../../../src/edge/backups/jurisdiction.ts";
import type { WriteLimits } from "../../../src/edge/backups/writer.ts";
import type { EdgeBindings } from "../../../src/base/bindings.ts";
import { backupWriterId } from "../../../src/protocol/replica-call.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import { GuardedStore } from "../access/guarded-store.ts";
import { lifetime } from "../edge-under-test.ts";
import { smallLimits } from "./backups-under-test.ts";

let count = 0;

/** A store with several namespaces, and a bucket for their backups. */
export class Scheduled {
  readonly bucket = new MemoryBucket();
  readonly store: GuardedStore;
  readonly #id = count++;

  constructor(vars: Partial<EdgeBindings> = {}) {
    this.store = new GuardedStore({ BACKUPS: this.bucket.binding, ...vars });
  }

  /** No other test uses the name. */
  nameOf = (name: string): string => `${name}-scheduled-${this.#id}`;

  /**
   * Lets namespaces in a jurisdiction exist.
   *
   * @param vars of the object there that writes backups, which has the other bindings of the store, too.
   */
  serveJurisdiction(
    vars: Partial<EdgeBindings> = {},
    handle: (
      request: Request,
      env: EdgeBindings,
    ) => Response | Promise<Response> = handleWriterCall,
  ): void {
    const { REPLICA } = this.store.env;
    const get = REPLICA.get.bind(REPLICA);
    const inside = { ...this.store.env, ...vars };
    Object.assign(REPLICA, {
      jurisdiction: () => REPLICA,
      get: (id: DurableObjectId) =>
        String(id).endsWith(`/${backupWriterId}`)
          ? {
              fetch: async (url: string, init: RequestInit) =>
                handle(new Request(url, init), inside),
            }
          : get(id),
    });
  }

  /** Creates a namespace with one key. Its replica exists before, but is not registered. */
  async create(name: string): Promise<void> {
    await this.#send("PUT", this.nameOf(name));
    await this.delete(name);
    await this.put(name, "k");
  }

  delete(name: string): Promise<void> {
    const namespace = this.nameOf(name);
    return this.#send("DELETE", `${namespace}?confirm=${namespace}`);
  }

  put(name: string, key: string, body = "value"): Promise<void> {
    return this.#send("PUT", `${this.nameOf(name)}/keys/${key}`, body);
  }

  async #send(method: string, path: string, body?: string): Promise<void> {
    const sent = body === undefined ? {} : { body };
    const response = await this.store.fetch(method, `/v1/ns/${path}`, sent);
    if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
  }

  run(context: object = lifetime, limits: WriteLimits = smallLimits): Promise<void> {
    return runScheduledBackups(this.store.env, context as ExecutionContext, limits);
  }

  /** The times and revisions of the complete backups of a namespace. */
  backupsOf(name: string): string[] {
    const prefix = `${this.nameOf(name)}/`;
    const isManifest = (key: string): boolean => /^2[^/]+\.json$/.test(key.slice(prefix.length));
    return this.bucket.keys
      .filter((key) => key.startsWith(prefix) && isManifest(key))
      .map((key) => key.slice(prefix.length, -".json".length));
  }
}
