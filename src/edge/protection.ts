/**
 * Knows whether the Worker must never be open. `Store` and `WorkersKV` are the same classes in every Worker, so they learn it
 * here. The top level of the Worker decides it, which runs in each isolate before the first request.
 */

/** How often the Worker has asked for protection. */
const worker = { uses: 0 };

export function protect(): void {
  worker.uses++;
}

/**
 * Returns a handler that protects the Worker as soon as something reads its `fetch`. The runtime does that for each
 * export when it starts an isolate. A Worker that only imports the handler's module stays as it is.
 */
export const protectOnUse = <Handler extends object>(handler: Handler): Handler =>
  new Proxy(handler, {
    get(target, name): unknown {
      if (name === "fetch") protect();
      return Reflect.get(target, name);
    },
  });

/** `export *` also exports `protectedWorker`, under that name. That use alone does not ask for protection. */
export const isProtected = ({ exports = {} }: { readonly exports?: object }): boolean =>
  worker.uses > ("protectedWorker" in exports ? 1 : 0);
