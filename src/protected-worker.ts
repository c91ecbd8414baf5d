/** The Worker of worker.ts, which is never open: without its root token, it serves only bindings with props. wrangler.toml deploys it. */
import { protect } from "./edge/protection.ts";

export { protectedWorker as default, Replica, Store, WorkersKV } from "./package/worker.ts";

protect();
