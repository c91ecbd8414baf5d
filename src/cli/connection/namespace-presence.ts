import type { Io } from "../io.ts";

/** Learns from the responses of a command whether their namespace exists, without a request of its own. */
export class NamespacePresence {
  readonly #exists = new Map<string, boolean>();
  /** The revision in the last response; null if it had none. */
  lastRevision: string | null = null;
  /** Called after each response that shows whether its namespace exists. */
  onResponse: () => void = () => {};

  /** Returns what the last response for the namespace has shown; undefined if none has. */
  exists(namespace: string): boolean | undefined {
    return this.#exists.get(namespace);
  }

  observe(fetch: Io["fetch"]): Io["fetch"] {
    return async (url, init) => {
      const response = await fetch(url, init);
      const namespace = /\/v1\/ns\/([^/?]+)\//.exec(url)?.[1];
      // A replica has the role `none` if its namespace was never created, or was deleted.
      const role = response.headers.get("KV-Served-By")?.split("/")[1];
      if (namespace !== undefined && role !== undefined) {
        this.#exists.set(namespace, role !== "none");
        this.lastRevision = response.headers.get("KV-Revision");
        this.onResponse();
      }
      return response;
    };
  }
}
