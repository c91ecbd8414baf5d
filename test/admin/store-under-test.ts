import type { Connector } from "../../src/admin/operation.ts";
import { Connection } from "../../src/client/connection.ts";
import { QuorumKV } from "../../src/client/index.ts";
import { GuardedStore } from "../edge/access/guarded-store.ts";
import { app, lifetime } from "../edge/edge-under-test.ts";

/** Can answer a request, like "GET http://…", in place of the store. */
export type Intercept = (request: string, send: () => Promise<Response>) => Promise<Response>;

export const pass: Intercept = (_, send) => send();

export const refusal = (code: string, status: number, outcome = "not_applied"): Response =>
  Response.json({ code, outcome, retryable: false, detail: "out of order" }, { status });

const url = "http://store.test";

/** A store with access control and a bucket, for the administration library. */
export class AdminUnderTest extends GuardedStore implements Connector {
  intercept = pass;
  readonly respond = async (target: string, init?: RequestInit): Promise<Response> =>
    app.fetch(new Request(target, init), this.env, lifetime);
  /** Is not intercepted. */
  readonly kv = new QuorumKV({
    url,
    token: this.rootToken,
    namespace: this.namespace,
    fetch: this.respond,
  });

  connect(
    namespace: string | null = this.namespace,
    retryMs?: number,
    onResponse?: (response: Response) => void,
    token = this.rootToken,
  ): Connection {
    const fetch = async (target: string, init?: RequestInit): Promise<Response> => {
      const response = await this.intercept(`${init?.method} ${target}`, () =>
        this.respond(target, init),
      );
      onResponse?.(response);
      return response;
    };
    return new Connection({ url, token, retryMs, fetch }, namespace);
  }

  connectAs(token: string, retryMs?: number): Connection {
    return this.connect(null, retryMs, undefined, token);
  }

  async putKeys(prefix: string, count: number): Promise<void> {
    for (let start = 0; start < count; start += 100) {
      const txn = this.kv.txn();
      for (let i = start; i < Math.min(count, start + 100); i++) txn.put(prefix + i, "1");
      await txn.commit();
    }
  }

  async keys(): Promise<string> {
    return (await this.kv.list()).keys.map(({ name }) => name).join();
  }
}
