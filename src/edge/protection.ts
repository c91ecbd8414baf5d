/**
 * Knows whether the Worker must never be open. `Store` and `WorkersKV` are the same classes in every Worker, so they learn it
 * here. The top level of the Worker decides it, which runs in each isolate before the first request.
 */

const worker = { requiresToken: false, handlerUses: 0 };

export function protect(): void {
  worker.requiresToken = true;
}

/**
 * Returns a handler that protects the Worker as soon as something reads its `fetch`. workerd does that once for each
 * export when it starts an isolate, which Cloudflare does not document. Without that read, the protection begins with the
 * handler's first request. A Worker that only imports the handler's module stays as it is.
 */
export const protectOnUse = <Handler extends object>(handler: Handler): Handler =>
  new Proxy(handler, {
    get(target, name): unknown {
      if (name === "fetch") worker.handlerUses++;
      return Reflect.get(target, name);
    },
  });

/** `export *` also exports `protectedWorker`, under that name. That use alone does not ask for protection. */
export const isProtected = ({ exports = {} }: { readonly exports?: object }): boolean =>
  worker.requiresToken || worker.handlerUses > ("protectedWorker" in exports ? 1 : 0);
