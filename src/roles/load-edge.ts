import { lazy } from "../lazy.ts";

export const loadEdge = lazy(() => import("./edge.ts"));
