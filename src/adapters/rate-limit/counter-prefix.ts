/** Keeps apart the counters of different limiters. */
import type { QuorumKV } from "../../client/index.ts";
import { checkNames } from "../../client/options.ts";
import { checkPrefix, type PrefixOptions } from "../common/key-prefix.ts";
import type { OutageOptions } from "./outage.ts";

export interface LimiterOptions extends OutageOptions, PrefixOptions {}

/** Checks the arguments of a limiter, and returns its prefix. */
export function limiterPrefix(limiter: string, prefix: unknown, options: LimiterOptions): string {
  if (typeof prefix !== "string") {
    throw new TypeError(
      `${limiter} needs a prefix that no other limiter has, like "sign-in/". One limiter can keep its stored counters with "limits/"`,
    );
  }
  checkNames(limiter, options, ["timeout", "failOpen", "onError", "all"]);
  return checkPrefix(`the prefix of ${limiter}`, prefix, options);
}

/** The rule of the first limiter, by client and prefix. */
const firstRules = new WeakMap<QuorumKV, Map<string, string>>();

/** Describes a limit in the same way on all servers. Limit and window can be functions. */
export function describeRule(limit: unknown, windowMs: unknown): string {
  const show = (value: unknown): string => (typeof value === "number" ? String(value) : "any");
  return `${show(limit)}-in-${show(windowMs)}ms`;
}

/** Returns the prefix itself for the first rule, under which earlier releases have stored their counters. */
export function prefixFor(kv: QuorumKV, prefix: string, rule: string): string {
  const rules = firstRules.get(kv) ?? new Map<string, string>();
  firstRules.set(kv, rules);
  if (!rules.has(prefix)) rules.set(prefix, rule);
  return rules.get(prefix) === rule ? prefix : `${prefix}${rule}/`;
}
