import type { ViewPageResult } from "./client.ts";

/**
 * The view of a namespace that does not exist. Its id is the same on all replicas, and stays valid
 * when the namespace is created.
 */
export const emptyView = "empty";
export const emptyViewPage: ViewPageResult = { type: "page", items: [], rest: null };
