import { createExecutionContext, reset } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import worker from "../../src/worker.ts";
import { keepLeader } from "../replica/group-under-test.ts";
import { runScenario, scenarioResult } from "./scenario.ts";
import { maxWaitMs } from "../support/eventually.ts";

afterEach(() => reset());

test("The client works in a Worker, with a binding", async () => {
  const fetch = async (url: string, init?: RequestInit) =>
    worker.fetch(
      new Request<unknown, IncomingRequestCfProperties>(url, init as never),
      env,
      createExecutionContext(),
    );
  keepLeader();
  const kv = new QuorumKV({ fetch }, { namespace: "client", retryMs: maxWaitMs });
  // A client can retry writes once it has had a response.
  await kv.get("text");
  expect(await runScenario(kv)).toEqual(scenarioResult);
});
