/**
 * Runs with each file of the project `workerd`, whose files share a process. A helper cannot do this itself: only the
 * first file that imports it would get its hook.
 */
import { env } from "cloudflare:workers";
import { afterAll, vi } from "vitest";

// The first replica imports this within `blockConcurrencyWhile`, which ends after 30 s. On a busy machine, Vitest can take longer
// to load the modules, and all later imports of them would then hang.
await import("../../src/roles/object.ts");

const usualVars = { ...env };

afterAll(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  for (const name of Object.keys(env)) if (!(name in usualVars)) Reflect.deleteProperty(env, name);
  Object.assign(env, usualVars);
});
