/** The types that `wrangler types` would create for examples/ledger. */
declare namespace Cloudflare {
  interface GlobalProps {
    mainModule: typeof import("./examples/ledger/src/index.ts");
  }
  interface Env {
    COMBINER: DurableObjectNamespace<import("./examples/ledger/src/combiner.ts").Combiner>;
    TIMEOUT_MS: number;
  }
}
