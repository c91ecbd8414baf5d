/** A cron event has no location. With automatic regions, a namespace that it uses first is placed in America. */
import { spawnSync } from "node:child_process";
import { valueOf } from "./options.ts";
import type { Observability } from "./query-logs.ts";

/** The settings of one environment, as wrangler resolves them. */
export interface WorkerConfig {
  readonly vars: Readonly<Record<string, unknown>>;
  readonly triggers: { readonly crons?: readonly string[] };
  readonly r2_buckets: readonly { readonly binding: string }[];
  readonly observability?: Observability;
}

/** Runs in its own process, and writes to its own pipe, because wrangler prints notices. */
const reader = `const [wrangler, args] = JSON.parse(process.argv[1]);
const config = require(wrangler).unstable_readConfig(args, { hideWarnings: true, useRedirectIfAvailable: true });
require("node:fs").writeFileSync(3, JSON.stringify(config));`;

/**
 * Returns the settings that `wrangler deploy` would use; null for invalid ones, which the deployment reports.
 *
 * @param wrangler the path of wrangler's main module.
 */
export function readWorkerConfig(wrangler: string, args: readonly string[]): WorkerConfig | null {
  const input = [wrangler, { config: valueOf(args, "config"), env: valueOf(args, "env") }];
  const { status, output } = spawnSync(process.execPath, ["-e", reader, JSON.stringify(input)], {
    cwd: valueOf(args, "cwd"),
    stdio: ["ignore", "ignore", "ignore", "pipe"],
  });
  return status === 0 ? (JSON.parse(String(output[3])) as WorkerConfig) : null;
}

/** @param args options of `wrangler deploy`, which can override variables and triggers. */
export function canCronPlaceData(config: WorkerConfig, args: readonly string[]): boolean {
  const variable = (name: string): string => {
    const given = args.findLast((arg) => arg.replace(/^--var=/, "").startsWith(`${name}:`));
    const value = given?.replace(/^.*?:/, "") ?? config.vars[name];
    return typeof value === "string" ? value.trim() : "";
  };
  // The other two variables turn "auto" into a fixed list.
  if (variable("REGIONS") !== "auto" || variable("LEADER_REGIONS") || variable("REPLICA_URLS"))
    return false;
  const named = ["triggers", "schedule", "schedules"].flatMap((name) => valueOf(args, name) ?? []);
  const crons = named.length > 0 ? named : (config.triggers.crons ?? []);
  // Backups use only existing namespaces. They need a bucket, and one trigger that fires at most hourly.
  const hasBucket = config.r2_buckets.some(({ binding }) => /^BACKUPS(?:_|$)/.test(binding));
  const isOnlyBackup = hasBucket && crons.length === 1 && /^\d+ /.test(crons[0]!);
  return crons.length > 0 && !isOnlyBackup;
}
