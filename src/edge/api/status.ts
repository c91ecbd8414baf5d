import { intersection } from "../../kv/key-range.ts";
import { maxListKeys } from "../../protocol/limits.ts";
import type { StatusPage } from "../../protocol/store-status.ts";
import { readUnrevoked } from "../access/check-token.ts";
import { openRegistry } from "../access/group-access.ts";
import { entryRange } from "../namespaces/registry/entries.ts";
import { type ApiOperation, jsonResponse, operation } from "../operation.ts";
import { maxPageNamespaces, StoreScan } from "../overview/scan.ts";
import { formatCursor, parseCursor } from "../request/cursor.ts";
import { parseFlag, parseLimit, parseTimeout, readQuery } from "../request/query.ts";
import { checkKeyFragment } from "../request/target.ts";
import { toJsonResponse } from "../response/json.ts";

export const getStoreStatus: ApiOperation = operation({
  method: "GET",
  path: "/v1/status",
  id: "getStoreStatus",
  summary: "Get the size and health of all namespaces, page by page",
  needs: ["admin:all"],
  orNeeds: "monitor:all",
  example: 'curl "{url}/v1/status?count=true"',
  query: ["prefix", "limit", "cursor", "count", "deleted", "timeout"],
  responses: {
    200: jsonResponse(
      "up to 100 namespaces with the reasons why they need attention, and a cursor if there are more",
    ),
  },
  read: (c, names) => readQuery(c.req.url, names),
  async handle(c, { prefix = "", limit, cursor, count, deleted, timeout }) {
    const all = entryRange(checkKeyFragment(prefix));
    const options = {
      range: cursor === undefined ? all : intersection(all, parseCursor(cursor).range),
      limit: parseLimit(limit, maxPageNamespaces, maxListKeys),
      countsKeys: parseFlag(count),
      includesDeleted: parseFlag(deleted),
      includesRegistry: cursor === undefined,
    };
    const timeoutMs = parseTimeout(timeout);
    const page = await readUnrevoked(c, async (): Promise<StatusPage> => {
      const scan = new StoreScan(c.env, openRegistry(c, { type: "monitor" }), timeoutMs);
      const { namespaces, registry, rest } = await scan.page(options);
      return {
        namespaces,
        registry,
        list_confirmed: scan.isListConfirmed,
        list_complete: rest === null,
        cursor: rest === null ? null : formatCursor({ range: rest, revision: null }),
      };
    });
    return toJsonResponse(c, page);
  },
});
