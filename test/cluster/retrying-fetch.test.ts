/** The retries of the tests on real processes must neither repeat a write nor hide a bug. */
import { expect, test } from "vitest";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { withRetries } from "../support/clients/retrying-fetch.ts";

/** Returns a client whose first request is executed, and then fails with this error. */
function failingOnce(code: string) {
  const { fetch, store } = new ClientUnderTest();
  let attempts = 0;
  const send = withRetries(async (url, init) => {
    const response = await fetch(url, init);
    if (attempts++ > 0) return response;
    const headers = { "Content-Type": "application/problem+json" };
    return Response.json({ code, outcome: "unknown" }, { status: 500, headers });
  });
  return (method: string, path: string) =>
    send(`http://store.test/v1/ns/${store.namespace}${path}`, { method });
}

test.each([
  ["PUT", "/keys/a", 201],
  ["PUT", "/keys/a?ttl=1h", 201],
  ["POST", "/locks/a?ttl=1h", 200],
])("%s %s is applied once after an unknown outcome", async (method, path, status) => {
  const send = failingOnce("outcome_unknown");
  expect((await send(method, path)).status).toBe(status);
  expect((await send("GET", "/keys/a")).headers.get("KV-Version")).toBe("1");
});

test.each([
  ["internal_error", "PUT", "/keys/a"],
  ["outcome_unknown", "POST", "/cluster/members"],
])("%s of %s %s is not retried", async (code, method, path) => {
  expect(await (await failingOnce(code)(method, path)).json()).toMatchObject({ code });
});
