/** The commands that /docs shows. */
import { expect, test } from "vitest";
import type { ApiOperation } from "../../../src/edge/operation.ts";
import { operations } from "../../../src/edge/api-docs/operations.ts";
import { EdgeUnderTest } from "../edge-under-test.ts";
import { NamespacesUnderTest } from "../namespaces/namespaces-under-test.ts";
import { StoreUnderTest, onRealStores } from "../store-under-test.ts";

onRealStores();

const file =
  '{"format":"quorumkv-export","version":1,"namespace":"a","revision":0}\n{"done":true,"count":0,"revision":0}\n';

interface Command {
  readonly method: string;
  readonly path: string;
  readonly body: string | null;
}

/** Reads the arguments of curl. */
function parseCommand({ example }: ApiOperation): Command {
  const [, path = ""] = /\{(?:ns|url)\}([^ "]*)/.exec(example) ?? [];
  const [, method = "GET"] = / -X (\w+)/.exec(example) ?? [];
  const [, body = null] = / -d '([^']*)'/.exec(example) ?? [];
  return { method, path, body: example.includes(" -T ") ? file : body };
}

/** Sends a command to the edge, with replicas that can serve it. */
async function execute(operation: ApiOperation, command: Command): Promise<Response> {
  const { method, path, body } = command;
  const init = body === null ? {} : { body };
  if (/^\/v1\/ns(?:\/\{namespace\})?$/.test(operation.path)) {
    const below = operation.example.includes("{ns}")
      ? `/default${path}`
      : path.slice("/v1/ns".length);
    return new NamespacesUnderTest().send(method, below, body);
  }
  const edge = EdgeUnderTest.withLeader();
  // No replica serves the read that /readyz waits for.
  if (operation.id === "isReady") return edge.fetch(`${path}&timeout=50`);
  if (!operation.example.includes("{ns}")) return edge.fetch(path, { method, ...init });
  return path.startsWith("/cluster") || path.startsWith("/watch")
    ? edge.send(method, path, init)
    : new StoreUnderTest().send(method, path, init);
}

test.each(operations.map((each) => [each.id, each] as const))(
  "the example for %s is a valid request of that operation",
  async (_id, operation) => {
    const command = parseCommand(operation);
    const base = operation.example.includes("{ns}") ? "/v1/ns/{namespace}" : "";
    const pattern = operation.path.replace(base, "").replaceAll(/\{\w+\}/g, "[^/?]+");
    expect(command.method).toBe(operation.method);
    expect(command.path).toMatch(new RegExp(`^${pattern}(?:\\?|$)`));
    const response = await execute(operation, command);
    expect([400, 405, 422, 500]).not.toContain(response.status);
    await response.body?.cancel();
  },
);
