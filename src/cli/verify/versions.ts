import { changedKey, type Operation } from "../../linearizability/operation.ts";
import type { FoundValue, Recording } from "./recording.ts";

/**
 * Compares the version of each value with the number of writes. So a lost write is found also if another client
 * has replaced its value before any read.
 *
 * @returns null, or a description of the first value that does not fit.
 */
export function checkVersions({ operations, found }: Recording): string | null {
  const byKey = Map.groupBy(operations, ({ key }) => key);
  for (const value of found) {
    const problem = problemOf(value, byKey.get(value.key) ?? []);
    if (problem !== null) return problem;
  }
  return null;
}

function problemOf(value: FoundValue, operations: readonly Operation[]): string | null {
  const { key, revision, createRevision, version } = value;
  const changes = operations.filter(changedKey);
  const unknown = operations.filter(({ op, status }) => status === "info" && op !== "get");
  const known = changes.filter(
    ({ op, rev }) => op !== "delete" && rev! >= createRevision && rev! <= revision,
  );
  const isPossible = version >= known.length && version <= known.length + unknown.length;
  const description = `the value of ${key} at revision ${revision}`;
  if (!isPossible) {
    const effect = version < known.length ? "lost" : "applied twice";
    return `A write was ${effect}: ${description} is the result of ${version} writes since revision ${createRevision}, but ${known.length} were acknowledged, and ${unknown.length} have an unknown outcome.`;
  }
  const before = changes
    .filter(({ rev }) => rev! < createRevision)
    .reduce<Operation | null>(
      (last, each) => (last === null || each.rev! > last.rev! ? each : last),
      null,
    );
  if (before === null || before.op === "delete" || unknown.some(({ op }) => op === "delete"))
    return null;
  return `A write was lost: ${description} began with revision ${createRevision}, as if the key had had no value, but the write of revision ${before.rev} was acknowledged, and not deleted.`;
}
