/**
 * Runs with each file of the project `workerd`, whose files share a process. A helper cannot do this itself: only the
 * first file that imports it would get its hook.
 */
import { env } from "cloudflare:workers";
import { afterAll, vi } from "vitest";

const usualVars = { ...env };

afterAll(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  for (const name of Object.keys(env)) if (!(name in usualVars)) Reflect.deleteProperty(env, name);
  Object.assign(env, usualVars);
});
