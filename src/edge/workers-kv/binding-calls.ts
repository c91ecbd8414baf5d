/** The calls of a `KVNamespace`, as workerd sends them (workerd, src/workerd/api/kv.c++). */
import type { Context } from "hono";
import { maxListKeys } from "../../protocol/limits.ts";
import { ownNamespaceOf } from "../access/binding.ts";
import { openGroup } from "../access/group-access.ts";
import type { EdgeEnv } from "../env.ts";
import { receiveValue } from "../large-value.ts";
import { bodyInterrupted } from "../request/body.ts";
import { parseLimit } from "../request/query.ts";
import { parseKey } from "../request/target.ts";
import { readBulk } from "./bulk-get.ts";
import {
  deleteKey,
  listKeys,
  parseExpiration,
  parseNewMetadata,
  readValue,
  toListRequest,
  writeValue,
} from "./operations.ts";
import { toJsonStream } from "./response.ts";

export async function getValue(c: Context<EdgeEnv>): Promise<Response> {
  const key = keyOf(c);
  const found = await readValue(
    openGroup(c, ownNamespaceOf(c.executionCtx), { type: "get", key }),
    key,
  );
  // The caller returns null.
  if (found === null) return new Response(null, { status: 404 });
  const { body, size, metadata, expiration } = found;
  return new Response(body, {
    headers: {
      "Content-Length": String(size),
      ...(metadata === null ? {} : { "CF-KV-Metadata": metadata }),
      ...(expiration === null ? {} : { "CF-Expiration": String(expiration) }),
    },
  });
}

export async function putValue(c: Context<EdgeEnv>): Promise<Response> {
  const { raw } = c.req;
  const key = keyOf(c);
  const expiry = parseExpiration(c.req.query("expiration_ttl"), c.req.query("expiration"));
  const metadata = raw.headers.get("CF-KV-Metadata");
  const attributes = {
    expiry,
    metadata: metadata === null ? undefined : parseNewMetadata(metadata),
  };
  const group = openGroup(c, ownNamespaceOf(c.executionCtx), { type: "put", key });
  const value = await receiveValue(raw, group);
  if (!raw.headers.has("Content-Length")) await checkCaller(raw);
  await writeValue(group, key, value, attributes);
  return new Response();
}

/**
 * A `KVNamespace` sends a stream without a length or an explicit end. If the stream fails, workerd ends the body
 * normally, and cancels the request in the same task. Only self-hosted workerd can bind a `KVNamespace` to a store.
 */
async function checkCaller({ signal }: Request): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 1));
  if (signal.aborted) throw bodyInterrupted("its sender has cancelled the request");
}

export async function deleteValue(c: Context<EdgeEnv>): Promise<Response> {
  const key = keyOf(c);
  await deleteKey(openGroup(c, ownNamespaceOf(c.executionCtx), { type: "delete", key }), key);
  return new Response();
}

export async function getList(c: Context<EdgeEnv>): Promise<Response> {
  const { prefix, cursor, key_count_limit: limit } = c.req.query();
  const request = toListRequest({
    prefix,
    cursor,
    limit: parseLimit(limit, maxListKeys, maxListKeys),
  });
  const page = await listKeys(openGroup(c, ownNamespaceOf(c.executionCtx), request), request);
  const keys = page.keys.map(({ name, expiration, metadata }) => ({
    name,
    expiration: expiration ?? undefined,
    // As text, which the caller parses.
    metadata: metadata ?? undefined,
  }));
  const isComplete = page.cursor === null;
  return Response.json({
    keys,
    list_complete: isComplete,
    ...(!isComplete && { cursor: page.cursor }),
  });
}

export async function postBulkGet(c: Context<EdgeEnv>): Promise<Response> {
  const values = toJsonStream(await readBulk(c, ownNamespaceOf(c.executionCtx), false));
  return new Response(values, { headers: { "Content-Type": "application/json" } });
}

const keyOf = (c: Context<EdgeEnv>): string => parseKey(c.req.path.slice(1));
