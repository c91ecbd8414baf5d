import type { Context } from "hono";
import type { EdgeEnv } from "../env.ts";
import { urlOf } from "../mount.ts";
import { Problem } from "../../base/problem.ts";

/** Returns the error for a path that no route handles. */
export function noSuchPath(c: Context<EdgeEnv>): Problem {
  const path = c.get("basePath") + c.req.path;
  const detail = `there is no path ${path}; ${urlOf(c)}/docs lists all paths`;
  return new Problem("route_not_found", detail);
}
