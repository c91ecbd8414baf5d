import type { Context } from "hono";
import { maxListKeys, maxMetadataBytes } from "../../protocol/limits.ts";
import { openGroup } from "../access/group-access.ts";
import type { EdgeEnv } from "../env.ts";
import { Problem } from "../../base/problem.ts";
import { receiveValue, type UploadedValue, ValueUpload } from "../large-value.ts";
import { checkLengthIsKnown, concatenate, readChunks, readToEnd } from "../request/body.ts";
import { checkWriteHeaders } from "../request/headers.ts";
import { parseLimit } from "../request/query.ts";
import { checkNamespace, parseKey } from "../request/target.ts";
import { commonHeaders } from "../response/headers.ts";
import { errorCodes, problemWithCode, withErrorCode } from "./errors.ts";
import { readForm } from "./form.ts";
import {
  deleteKey,
  listKeys,
  parseExpiration,
  parseNewMetadata,
  readAttributes,
  readValue,
  type StoredAttributes,
  toJson,
  toListRequest,
  writeValue,
} from "./operations.ts";
import { respond } from "./response.ts";
import type { Group } from "../../routing/group.ts";

/** `GET …/values/{key}`: the value, byte for byte. */
export async function getValue(c: Context<EdgeEnv>): Promise<Response> {
  const { namespace, key } = readKeyPath(c);
  const found = await readValue(openGroup(c, namespace, { type: "get", key }), key);
  if (found === null) throw keyNotFound();
  const { body, size, expiration } = found;
  return new Response(body, {
    headers: {
      ...commonHeaders(c),
      "Cache-Control": "no-store, no-transform",
      "Content-Type": "application/octet-stream",
      "Content-Length": String(size),
      ...(expiration === null ? {} : { expiration: String(expiration) }),
    },
  });
}

/** `GET …/metadata/{key}` */
export async function getMetadata(c: Context<EdgeEnv>): Promise<Response> {
  const { namespace, key } = readKeyPath(c);
  const found = await readAttributes(openGroup(c, namespace, { type: "get", key }), key);
  if (found === null) throw keyNotFound();
  return respond(c, toJson(found.metadata));
}

/**
 * `PUT …/values/{key}`: stores the body, or the field `value` of a form with the metadata in the field
 * `metadata`.
 */
export async function putValue(c: Context<EdgeEnv>): Promise<Response> {
  const { raw } = c.req;
  const { namespace, key } = readKeyPath(c);
  checkWriteHeaders(raw.headers);
  const expiry = parseExpiration(c.req.query("expiration_ttl"), c.req.query("expiration"));
  const group = openGroup(c, namespace, { type: "put", key });
  const contentType = raw.headers.get("Content-Type") ?? "";
  const isForm = /^multipart\/form-data\b/i.test(contentType);
  if (!isForm) checkLengthIsKnown(c);
  const { value, metadata } = isForm
    ? await readToEnd(raw, readChunks(raw, formTooLarge), (chunks) =>
        receiveForm(chunks, contentType, group),
      )
    : { value: await receiveValue(raw, group), metadata: undefined };
  await writeValue(group, key, value, { expiry, metadata });
  return respond(c, {});
}

/** `DELETE …/values/{key}`: succeeds also if the key does not exist. */
export async function deleteValue(c: Context<EdgeEnv>): Promise<Response> {
  const { namespace, key } = readKeyPath(c);
  checkWriteHeaders(c.req.raw.headers);
  await deleteKey(openGroup(c, namespace, { type: "delete", key }), key);
  return respond(c, {});
}

/** `GET …/keys`: a page of keys. */
export async function getKeys(c: Context<EdgeEnv>): Promise<Response> {
  const { prefix, cursor, limit } = c.req.query();
  const request = toListRequest({
    prefix,
    cursor,
    limit: withErrorCode(errorCodes.limit, () => parseLimit(limit, maxListKeys, maxListKeys)),
  });
  const group = openGroup(c, checkNamespace(c.req.param("ns") ?? ""), request);
  const { keys, cursor: next } = await listKeys(group, request);
  return respond(c, keys.map(describeKey), {
    count: keys.length,
    cursor: next ?? "",
    // Version 5 of the npm package `cloudflare` looks for the cursor here.
    cursors: { after: next ?? "" },
  });
}

const describeKey = ({
  name,
  expiration,
  metadata,
}: { readonly name: string } & StoredAttributes): object => ({
  name,
  ...(expiration === null ? {} : { expiration }),
  ...(metadata === null ? {} : { metadata: toJson(metadata) }),
});

interface ReceivedForm {
  readonly value: UploadedValue;
  readonly metadata: string | undefined;
}

/** Longer than the accepted metadata, since its spaces do not count. */
const maxMetadataFieldBytes = 16 * maxMetadataBytes;

async function receiveForm(
  chunks: AsyncIterable<Uint8Array>,
  contentType: string,
  group: Group,
): Promise<ReceivedForm> {
  const upload = new ValueUpload(group);
  const metadata: Uint8Array[] = [];
  let metadataBytes = 0;
  const names = new Set<string>();
  for await (const { name, data } of readForm(chunks, contentType)) {
    names.add(name);
    if (name === "value") await upload.add(data);
    else if (name === "metadata") {
      metadataBytes += data.byteLength;
      if (metadataBytes > maxMetadataFieldBytes) throw metadataTooLong();
      metadata.push(data);
    } else {
      // Some clients divide an object into fields like `metadata[by]`, and lose the types in it.
      const detail = `the form has a field ${JSON.stringify(name)}; it may have only value, and metadata as one JSON text, as from JSON.stringify`;
      throw new Problem("bad_body", detail);
    }
  }
  if (!names.has("value")) {
    const detail = "the form must have a field value";
    throw problemWithCode("bad_body", errorCodes.malformedValue, detail);
  }
  const text = new TextDecoder().decode(concatenate(metadata, metadataBytes));
  return {
    value: await upload.finish(),
    // Many clients send an empty field for a value without metadata.
    metadata: text === "" ? undefined : parseNewMetadata(text),
  };
}

const formTooLarge = (): Problem =>
  new Problem("value_too_large", "the form is far larger than the largest value, of 25 MiB");

const metadataTooLong = (): Problem =>
  new Problem("value_too_large", `metadata exceeds the limit of ${maxMetadataBytes} bytes`);

const keyPath =
  /^\/client\/v4\/accounts\/[^/]+\/storage\/kv\/namespaces\/[^/]+\/(?:values|metadata)\/(.*)$/s;

function readKeyPath(c: Context<EdgeEnv>): { readonly namespace: string; readonly key: string } {
  const [, rawKey = ""] = keyPath.exec(c.req.path) ?? [];
  return { namespace: checkNamespace(c.req.param("ns") ?? ""), key: parseKey(rawKey) };
}

/** With the text of Workers KV, by which some clients recognise this error. */
const keyNotFound = (): Problem => new Problem("key_not_found", "get: 'key not found'");
