/** Load with `node --import` to run replicas in Node. */
import { enableCompileCache, registerHooks } from "node:module";

// Removing the types of all modules takes longer than a short run.
enableCompileCache();

/** The runtime's module, and the names by which the example ledger imports the package and its logic. */
const paths = new Map([
  ["cloudflare:workers", "./cloudflare-workers.ts"],
  ["quorumkv", "../../src/client/index.ts"],
  ["quorumkv/collection", "../../src/structures/collection.ts"],
  ["./auction", "../../docs/examples/ledger/src/auction.ts"],
]);

registerHooks({
  resolve(specifier, context, next) {
    const path = paths.get(specifier);
    if (path === undefined) return next(specifier, context);
    return { url: new URL(path, import.meta.url).href, shortCircuit: true };
  },
});
