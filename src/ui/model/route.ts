/** The view of the page. It is in the fragment of the URL, which browsers do not send to the store. */
export type Route =
  | { readonly page: "namespaces" | "tokens" | "all-backups" }
  | { readonly page: "queues" | "usage" | "replicas" | "backups"; readonly namespace: string }
  | KeysRoute;

export interface KeysRoute {
  readonly page: "keys";
  readonly namespace: string;
  /** Shows only keys with this prefix. */
  readonly prefix: string;
  /** The selected key. */
  readonly key: string | null;
}

/** The namespace in which the store keeps the list of namespaces and the revoked tokens. */
export const registry = "_quorumkv";

export const keysOf = (namespace: string): KeysRoute => ({
  page: "keys",
  namespace,
  prefix: "",
  key: null,
});

export function parseRoute(fragment: string): Route {
  // Without a slash, so that a namespace can have these names too.
  if (fragment === "#tokens") return { page: "tokens" };
  if (fragment === "#backups") return { page: "all-backups" };
  const [, name, page, query] = /^#\/([^/?]+)(?:\/(\w*))?(?:\?(.*))?$/s.exec(fragment) ?? [];
  const namespace = decode(name ?? "");
  if (!namespace) return { page: "namespaces" };
  if (page === "queues" || page === "usage" || page === "replicas" || page === "backups")
    return { page, namespace };
  const parameters = new URLSearchParams(query);
  const prefix = parameters.get("prefix") ?? "";
  return { page: "keys", namespace, prefix, key: parameters.get("key") };
}

const storeFragments = { namespaces: "#/", tokens: "#tokens", "all-backups": "#backups" } as const;

export function formatRoute(route: Route): string {
  if (!("namespace" in route)) return storeFragments[route.page];
  const path = `#/${encodeURIComponent(route.namespace)}/${route.page}`;
  if (route.page !== "keys") return path;
  const query = new URLSearchParams();
  if (route.prefix !== "") query.set("prefix", route.prefix);
  if (route.key !== null) query.set("key", route.key);
  return query.size === 0 ? path : `${path}?${query}`;
}

function decode(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}
