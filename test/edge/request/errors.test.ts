/** The errors for invalid input: each names the parameter, header or field, its value and what is accepted. */
import { describe, expect, test } from "vitest";
import { requestHeaders } from "../../../src/edge/openapi/headers.ts";
import { parameters } from "../../../src/edge/request/parameters.ts";
import { problemIn } from "../edge-under-test.ts";
import { StoreUnderTest, onRealStores } from "../store-under-test.ts";

onRealStores();

/** A request with an invalid value `X`, the value, and a part of the accepted values. */
type Row = readonly [request: string, value: string, accepted: string];

const flags = "true or false";
const revision = "a whole number, like 42";
const longText = "x".repeat(2049);

/** By parameter. */
const parameterRows: Readonly<Record<string, Row>> = {
  consistency: [
    "GET /keys/a?consistency=X",
    "strong",
    "linearizable (the default), session, bounded",
  ],
  at: ["GET /keys/a?at=X", "yesterday", "like 10m ago"],
  all: ["DELETE /keys?all=X", "yes", flags],
  backup: ["POST /import?replace&restore=a&piece=1&backup=X", "shop", "namespace and id"],
  backups: ["DELETE ?confirm=shop&backups=X", "yes", flags],
  confirm: ["DELETE ?confirm=X", "yes", "the name of the namespace"],
  count: ["GET /keys?count=X", "yes", flags],
  cursor: ["GET /keys?cursor=X", "abc", "exactly as received"],
  delimiter: ["GET /keys?delimiter=X", "", "at least one character"],
  deleted: ["GET /cluster/members?deleted=X", "yes", flags],
  drop_history: ["POST /import?replace&drop_history=X", "yes", flags],
  dry_run: ["POST /import?dry_run=X", "yes", flags],
  end: ["GET /keys?end=X", longText, "at most 2048 bytes"],
  expires: ["PUT /keys/a?expires=X", "tomorrow", "a Unix time in seconds"],
  attempt: ["POST /import?attempt=X", "a.0.0", "from 1 to 599"],
  encoding: ["POST /import?encoding=X", "ebcdic", "like windows-1252"],
  overwrite: ["POST /import?overwrite=X", "no", "true or false"],
  skip: ["POST /import?skip=X", "-1", "the field skip"],
  written: ["POST /import?written=X", "5-7", "like 5.2.2.0"],
  format: ["POST /import?format=X", "yaml", "consul or etcd"],
  whole_row: ["POST /import?whole_row=X", "no", "true or false"],
  other_columns: ["POST /import?other_columns=X", "keep", "use or ignore"],
  from: ["GET /watch?wait=1s&from=X", "first", revision],
  keep: ["PUT /history?keep=X", "1w", "from 1 s to 3660 d"],
  index: ["POST /compact?index=X", "first", "index"],
  key: ["GET /watch?wait=1s&key=X", "a/../b", ". or .."],
  lastEventId: ["GET /watch?wait=1s&lastEventId=X", "first", revision],
  limit: ["GET /keys?limit=X", "1001", "from 1 to 1000"],
  max_staleness: ["GET /keys/a?consistency=bounded&max_staleness=X", "2h", "from 100 ms to 1 h"],
  stale_if_error: [
    "GET /keys/a?consistency=bounded&max_staleness=5s&stale_if_error=X",
    "4s",
    "any, or from max_staleness to 1 h",
  ],
  piece: ["POST /import?replace&restore=a&piece=X", "0", "from 1"],
  prefix: ["GET /keys?prefix=X", longText, "at most 2048 bytes"],
  salvage: ["GET /export?salvage=X", "9", "the id of a damaged replica"],
  replace: ["POST /import?replace=X", "on", flags],
  restore: ["POST /import?replace&piece=1&restore=X", "a b", "up to 64 letters"],
  retry_floor: ["PUT /keys/a?retry_floor=X", "1.5", revision],
  reverse: ["GET /keys?reverse=X", "desc", flags],
  revision: ["GET /keys/a?revision=X", "-1", revision],
  revoke_tokens: ["DELETE ?confirm=shop&revoke_tokens=X", "yes", flags],
  safety: ["POST /backups?safety=X", "yes", flags],
  start: ["GET /keys?start=X", longText, "at most 2048 bytes"],
  time_floor: ["PUT /keys/a?time_floor=X", "1.5", "Unix time in ms"],
  timeout: ["GET /keys/a?timeout=X", "6s", "from 50 ms to 5 s"],
  token: ["DELETE /locks/a?token=X", "1.5", revision],
  ttl: ["PUT /keys/a?ttl=X", "0.5", "from 1 s to 3660 d"],
  values: ["GET /keys?values=X", "all", flags],
  wait: ["GET /watch?wait=X", "61s", "up to 60 s"],
};

/** By header. */
const headerRows: Readonly<Record<string, Row>> = {
  "Content-Type": ["PUT /keys/a", "é", "printable ASCII"],
  "If-Match": ["PUT /keys/a", "forty-two", 'like "42"'],
  "If-None-Match": ["PUT /keys/a", '"42"', "*"],
  "Idempotency-Key": ["PUT /keys/a", "é", "1 to 255 characters of printable ASCII"],
  "KV-Metadata": ["PUT /keys/a", "by=ann", '{"by":"ann"}'],
  "KV-Bookmark": ["GET /keys/a?consistency=session", "abc", "exactly as received"],
  "KV-Consistency": ["GET /keys/a", "strong", "linearizable (the default), session, bounded"],
  "KV-Lock-Id": ["POST /locks/a?ttl=10s", "a b", "printable ASCII"],
  "KV-Request-Id": ["PUT /keys/a", "a b", "printable ASCII"],
  "Last-Event-ID": ["GET /watch?wait=1s", "first", revision],
};

/** By the path of a field: the invalid value, and a part of the accepted values. */
const fieldRows: Readonly<Record<string, readonly [unknown, string]>> = {
  "if.0.key": [1, "string"],
  "if.0.revision": ["1", "number"],
  "if.0.create_revision": [1.5, "int"],
  "if.0.version": ["1", "number"],
  "if.0.exists": ["yes", "boolean"],
  "if.0.value": [5, "string"],
  "if.0.value_b64": ["*", "base64"],
  "then.0.op": ["move", "get, put, append, delete"],
  "then.0.key": [7, "string"],
  "then.0.value": [true, "string"],
  "then.0.value_b64": ["_w", "base64"],
  "then.0.content_type": ["é", "printable ASCII"],
  "then.0.ttl": [true, "number or string"],
  "then.0.expires": ["tomorrow", "number"],
  "then.0.lease": [9, "string"],
  "then.0.prefix": [null, "string"],
  "then.0.by": [0.5, "int"],
  else: [{}, "array"],
};

/** Any text is valid for these, or any valid for the key it names. */
const anyText = new Set([
  "lease",
  "verbose",
  "ns",
  "key_column",
  "value_column",
  "except_suffix",
  "step",
  "tokenName",
]);
const anyHeader = new Set(["Accept", "Cache-Control", "KV-Sequence", "Prefer", "Upgrade"]);

function expectNamed(detail: string, name: string, value: unknown, accepted: string): void {
  expect(detail).toContain(name);
  const isQuoted = typeof value === "string" && !value.includes('"');
  const shown = isQuoted
    ? `"${value}"`.slice(0, 40)
    : typeof value === "string"
      ? value
      : JSON.stringify(value);
  expect(detail).toContain(shown);
  expect(detail).toContain(accepted);
  expect(detail.length).toBeLessThan(400);
}

describe("The error for", () => {
  test.each(Object.entries(parameterRows))("the parameter %s", async (name, row) => {
    const [request, value, accepted] = row;
    const [method, path] = request.split(" ") as [string, string];
    const sent = path.replace("X", encodeURIComponent(value));
    const { detail } = await problemIn(await new StoreUnderTest().send(method, sent));
    expectNamed(detail, name, value, accepted);
  });

  test.each(Object.entries(headerRows))("the header %s", async (name, row) => {
    const [request, value, accepted] = row;
    const [method, path] = request.split(" ") as [string, string];
    const response = await new StoreUnderTest().send(method, path, { headers: { [name]: value } });
    expectNamed((await problemIn(response)).detail, name, value, accepted);
  });

  test.each(Object.entries(fieldRows))("the field %s of a transaction", async (path, row) => {
    const [value, accepted] = row;
    const [list = "", , field = ""] = path.split(".");
    const op = { prefix: "delete_prefix", by: "increment", op: value }[field] ?? "put";
    const key = field === "prefix" ? {} : { key: "a" };
    const item = list === "if" ? { ...key, [field]: value } : { op, ...key, [field]: value };
    const body = { then: [], [list]: field === "" ? value : [item] };
    const { detail } = await problemIn(await new StoreUnderTest().transact(body));
    expectNamed(detail, path, value, accepted);
  });
});

test("All parameters and headers are tested", () => {
  // This one needs a root token: see test/edge/access/tokens.slow.test.ts.
  expect([...Object.keys(parameterRows), ...anyText, "tokenExpires"].toSorted()).toEqual(
    Object.keys(parameters).toSorted(),
  );
  const headers = ["Content-Type", ...Object.keys(requestHeaders)].toSorted();
  expect([...Object.keys(headerRows), ...anyHeader].toSorted()).toEqual(headers);
});

test("An invalid namespace or key is named with the rules for it", async () => {
  const store = new StoreUnderTest();
  const key = await problemIn(await store.get("a%2F..%2Fb"));
  expectNamed(key.detail, "key", "a/../b", ". or ..");
});
