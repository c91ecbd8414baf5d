import type { ApiOperation } from "../operation.ts";

export interface OperationGroup {
  /** The anchor of the group on the page. */
  readonly id: string;
  readonly title: string;
  readonly operations: readonly ApiOperation[];
}

/** The titles of the groups in the order of the page, each with the resources in its paths. */
const resourcesByTitle: Readonly<Record<string, readonly string[]>> = {
  Keys: ["keys", "get", "append"],
  Transactions: ["txn"],
  Watches: ["watch"],
  Leases: ["leases"],
  Locks: ["locks"],
  History: ["history"],
  Namespaces: ["ns", "compact"],
  "Access tokens": ["tokens"],
  "Export and import": ["export", "import"],
  Backups: ["backups"],
  Cluster: ["cluster", "left-regions"],
  "Keys at one replica": ["replicas"],
  "Health and metrics": ["livez", "readyz", "status", "metrics"],
  Documentation: ["openapi.json", "docs", "problems"],
};

/** Returns the first segment of a path after its version and namespace; `ns` for a namespace itself. */
const resourceOf = (path: string): string =>
  path.replace(/^\/v1(?:\/ns\/\{namespace\}(?=\/))?/, "").split("/")[1]!;

export const groupOperations = (operations: readonly ApiOperation[]): readonly OperationGroup[] =>
  Object.entries(resourcesByTitle).map(([title, resources]) => ({
    id: `group-${title.toLowerCase().replaceAll(" ", "-")}`,
    title,
    operations: operations.filter(({ path }) => resources.includes(resourceOf(path))),
  }));
