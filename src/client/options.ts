/** The names of the options of each method, and the warnings about others. */
import { invalidCall } from "./error.ts";

/** Limits the memory for the warnings so far, if options are made from data. */
const maxReported = 1000;

const call = "timeout signal";
const write = `idempotencyKey ${call}`;
const condition = `ifUnchanged ifRevision ${write}`;
const expiry = "ttl expires expirationTtl expiration lease";
const attributes = `${expiry} metadata metadataJson contentType`;
const counter = "min max ttl expirationTtl";
const level = `consistency maxStaleness revision at ${call}`;
const read = `type cacheTtl ${level}`;
const range = `prefix start end ${level}`;
const page = `delimiter reverse limit cursor ${range}`;

const optionNames = {
  QuorumKV: "token namespace timeout retryMs warn cf",
  get: read,
  getWithMetadata: read,
  entry: read,
  has: level,
  put: `${attributes} ${condition}`,
  delete: condition,
  deletePrefix: call,
  update: `type ${attributes} ${call}`,
  increment: `${counter} ${write}`,
  touch: `${expiry} ${write}`,
  list: `values type ${page}`,
  keys: page,
  entries: `type ${page}`,
  count: range,
  txn: write,
  "txn().check": "key exists value version revision createRevision",
  "txn().get": "type",
  "txn().put": attributes,
  "txn().increment": counter,
  "txn().touch": expiry,
  watch: "key prefix from type signal",
  lock: `ttl wait holder ${call}`,
  release: call,
  lease: `ttl ${call}`,
  revoke: call,
} as const;

export type Method = keyof typeof optionNames;

/** The receiver of warnings; null if the options were checked before. */
export type Warned = { readonly warn: (message: string) => void } | null;

/** The fields of an entry, which can be the options of a write. */
const entryNames = ` value revision createRevision version ${attributes}`;

/** Names in other stores, in lower case, with the option to use and its form. */
const foreignNames: readonly (readonly [RegExp, string, string])[] = [
  [/^(.x|expires?)at$/, "expires", ", as Unix time in seconds"],
  [/^([ep]x$|expir|maxage|ttl.)/, "ttl", ', in seconds or with a unit like "500ms"'],
  [/^nx|new$|notexist/, "ifRevision", ": 0"],
  [/^xx/, "ifUnchanged", ""],
];

/** The methods that can delete more if they ignore an option, and the names of such options. */
const deletingMethod = /^(delete|txn\(\)\.check)/;
const restriction = /^(if|start$|end$|limit$|exists|value|version|revision|createRevision)/;

/** The warnings so far. Shared, because a Worker often creates a client for each request. */
const reported = new Set<string>();

/**
 * Warns about each option that a method does not have.
 *
 * @param otherNames the options that the method has in this case only, each after a space.
 * @throws QuorumKVError for an option that is meant to restrict a deletion, or to be part of a check.
 */
export function checkOptions(
  warned: Warned,
  method: Method,
  options: unknown,
  otherNames = "",
): void {
  if (!warned) return;
  const given: object =
    typeof options === "object" ? { ...options } : { [options as string]: options };
  const isEntry = "createRevision" in given && "contentType" in given;
  const names = (optionNames[method] + otherNames + (isEntry ? entryNames : "")).split(" ");
  for (const [name, value] of Object.entries(given) as [string, unknown][]) {
    let message = "";
    if (!names.includes(name) && (value ?? null) !== null) {
      const advice = advise(name, names);
      message = `${method} has no option "${name}": use ${advice}`;
      if (deletingMethod.test(method) && (restriction.test(name) || restriction.test(advice)))
        throw invalidCall("bad_parameter", message);
    } else if (
      /^(timeout|maxStaleness|wait)$/.test(name) &&
      Number.isFinite(value) &&
      (value as number) >= 100
    ) {
      message = `${name}: ${value as number} is in seconds: write "${value as number}ms" or "${value as number}s"`;
    }
    if (message && !reported.has(message) && reported.size < maxReported) {
      reported.add(message);
      warned.warn(message);
    }
  }
}

function advise(unknown: string, names: readonly string[]): string {
  const name = unknown.toLowerCase().replaceAll(/[-_]/g, "");
  const within = (edits: number) => names.find((each) => isNear(name, each.toLowerCase(), edits));
  const foreign = foreignNames.find(([form, right]) => form.test(name) && names.includes(right));
  return (
    within(0) ??
    foreign?.slice(1).join("") ??
    within(name.length > 4 ? 2 : 1) ??
    `one of ${names.join(", ")}`
  );
}

/** True if this many added, removed or replaced characters can turn one text into the other. */
function isNear(one: string, other: string, edits: number): boolean {
  if (edits < 0 || one === other) return edits >= 0;
  const [rest, otherRest] = [one.slice(1), other.slice(1)];
  return (
    isNear(rest, otherRest, one[0] === other[0] ? edits : edits - 1) ||
    isNear(rest, other, edits - 1) ||
    isNear(one, otherRest, edits - 1)
  );
}
