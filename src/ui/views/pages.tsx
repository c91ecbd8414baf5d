import type { VNode } from "preact";
import type { Route } from "../model/route.ts";
import { BackedUpNamespaces, Backups } from "./backups.tsx";
import { Queues } from "./queues.tsx";
import { Replicas } from "./replicas/replicas.tsx";
import { Tokens } from "./tokens.tsx";
import { Usage } from "./usage/usage.tsx";

/** The pages besides Namespaces and Keys. They are in a second script, which the first load does without. */
export function OtherPage({ route }: { readonly route: Route }): VNode {
  if (!("namespace" in route)) return route.page === "tokens" ? <Tokens /> : <BackedUpNamespaces />;
  const pages = { queues: Queues, usage: Usage, replicas: Replicas, backups: Backups };
  const Page = pages[route.page as keyof typeof pages];
  return <Page key={route.namespace} namespace={route.namespace} />;
}
