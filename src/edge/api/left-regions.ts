import { internalTimeoutMs } from "../../protocol/limits.ts";
import { locationHints } from "../../protocol/settings.ts";
import { openRegistry } from "../access/group-access.ts";
import { Deadline } from "../../base/deadline.ts";
import { readLeftRegions, setRegionLeft } from "../namespaces/registry/left-regions.ts";
import { requestIdHeaders } from "../openapi/headers.ts";
import { type ApiOperation, jsonResponse, operation } from "../operation.ts";
import { Problem } from "../../base/problem.ts";
import { invalidValue } from "../request/invalid-value.ts";
import { readQuery } from "../request/query.ts";
import { readRequestId, retryParameters } from "../request/retry.ts";
import { toJsonResponse } from "../response/json.ts";

const leftRegionsOperation = (
  method: "GET" | "PUT" | "DELETE",
  id: "listLeftRegions" | "leaveRegion" | "allowRegion",
  summary: string,
): ApiOperation =>
  operation({
    method,
    path: method === "GET" ? "/v1/left-regions" : "/v1/left-regions/{region}",
    id,
    summary,
    needs: ["root"],
    example: `curl ${method === "GET" ? "{url}/v1/left-regions" : `-X ${method} {url}/v1/left-regions/weur`}`,
    ...(method !== "GET" && { query: retryParameters, headers: requestIdHeaders }),
    responses: { 200: jsonResponse("all left regions") },
    read: (c, names) => readQuery(c.req.url, names),
    async handle(c) {
      const { registry, isRegistryVisible } = openRegistry(c);
      if (!isRegistryVisible)
        throw new Problem("forbidden", "only a root token can list and change the left regions");
      const deadline = new Deadline(internalTimeoutMs);
      const region = c.req.param("region");
      if (region !== undefined && !locationHints.some((hint) => hint === region))
        throw invalidValue("bad_parameter", "the region", region, locationHints.join(", "));
      const regions = await (region === undefined
        ? readLeftRegions(registry, deadline)
        : setRegionLeft(registry, region, method === "PUT", deadline, await readRequestId(c)));
      return toJsonResponse(c, { regions });
    },
  });

export const leftRegionOperations: readonly ApiOperation[] = [
  leftRegionsOperation(
    "GET",
    "listLeftRegions",
    "List the regions that automatic placement avoids",
  ),
  leftRegionsOperation("PUT", "leaveRegion", "Keep automatic placement out of a region"),
  leftRegionsOperation("DELETE", "allowRegion", "Let automatic placement use a region again"),
];
