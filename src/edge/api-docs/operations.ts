import { isOpen } from "../access/authenticate.ts";
import { backupOperations } from "../api/backups.ts";
import { clusterOperations } from "../api/cluster.ts";
import { exportOperations } from "../api/exports.ts";
import { historyOperations } from "../api/history.ts";
import { keyOperations } from "../api/keys.ts";
import { leaseOperations } from "../api/leases.ts";
import { leftRegionOperations } from "../api/left-regions.ts";
import { listOperations } from "../api/list.ts";
import { lockOperations } from "../api/locks.ts";
import { healthOperations } from "../api/meta.ts";
import { getMetrics } from "../api/metrics.ts";
import { getStoreStatus } from "../api/status.ts";
import { namespaceOperations } from "../api/namespaces.ts";
import { tokenOperations } from "../api/tokens.ts";
import { transactionOperations } from "../api/transactions.ts";
import { watchOperation } from "../api/watch.ts";
import { urlOf } from "../mount.ts";
import { commonHeaders } from "../response/headers.ts";
import { noSuchPath } from "../response/no-such-path.ts";
import { type ApiOperation, jsonResponse } from "../operation.ts";
import { documentTextAt } from "../openapi/document-text.ts";
import { respondWithPage } from "../openapi/layout.ts";
import { renderApiPage } from "./page.ts";
import { renderProblemPage } from "../openapi/problem-page.ts";

/** The descriptions of the API itself. */
export const descriptionOperations: readonly ApiOperation[] = [
  {
    method: "GET",
    path: "/openapi.json",
    id: "getOpenApi",
    summary: "Get this description as OpenAPI 3.1",
    needs: [],
    example: "curl {url}/openapi.json",
    responses: { 200: jsonResponse("the description") },
    handle(c) {
      const json = documentTextAt(c.get("basePath"));
      return c.body(json, 200, { ...commonHeaders(c), "Content-Type": "application/json" });
    },
  },
  {
    method: "GET",
    path: "/docs",
    id: "getDocs",
    summary: "Get this description as a page",
    needs: [],
    example: "curl {url}/docs",
    responses: { 200: { description: "the page", mediaTypes: ["text/html"] } },
    handle(c) {
      const store = { url: urlOf(c), basePath: c.get("basePath"), isOpen: isOpen(c.env) };
      const page = renderApiPage(operations, store);
      return respondWithPage(c, page, commonHeaders(c));
    },
  },
  {
    method: "GET",
    path: "/problems/{name}",
    id: "getProblem",
    summary: "Get the description of an error, by its type",
    needs: [],
    example: "curl {url}/problems/key-not-found",
    responses: { 200: { description: "the description", mediaTypes: ["text/html"] } },
    handle(c) {
      const page = renderProblemPage(c.req.path, c.get("basePath"));
      if (page === null) throw noSuchPath(c);
      return respondWithPage(c, page, commonHeaders(c));
    },
  },
];

/** All operations of the API, in the order of its description. */
export const operations: readonly ApiOperation[] = [
  ...namespaceOperations,
  ...keyOperations,
  ...listOperations,
  ...transactionOperations,
  watchOperation,
  ...leaseOperations,
  ...lockOperations,
  ...historyOperations,
  ...exportOperations,
  ...backupOperations,
  ...clusterOperations,
  ...leftRegionOperations,
  ...tokenOperations,
  ...healthOperations,
  getStoreStatus,
  getMetrics,
  ...descriptionOperations,
];
