/** Load with `node --import` to run replicas in Node. */
import { enableCompileCache, registerHooks } from "node:module";

// Removing the types of all modules takes longer than a short run.
enableCompileCache();

const url = new URL("./cloudflare-workers.ts", import.meta.url).href;

registerHooks({
  resolve: (specifier, context, next) =>
    specifier === "cloudflare:workers" ? { url, shortCircuit: true } : next(specifier, context),
});
