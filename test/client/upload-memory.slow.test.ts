import { once } from "node:events";
import { createServer } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { RetainedMemory } from "../support/measuring/retained-memory.ts";
import { storeHeaders } from "./store-response.ts";

const [parts, partBytes] = [1700, 10_000];

test.each([
  [null, 19],
  [parts * partBytes, 8],
])("A stream of 17 MB with the length %s holds less than %i MB", async (length, maxMb) => {
  const server = createServer((request, response) =>
    request.resume().on("end", () => response.writeHead(201, storeHeaders).end()),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const kv = new QuorumKV(`http://127.0.0.1:${(server.address() as { port: number }).port}`);
  await kv.put("a", "loads the code of fetch");
  const memory = new RetainedMemory(0);
  async function* stream() {
    for (let i = 0; i < parts; i++) yield new Uint8Array(partBytes);
    memory.sample();
  }
  await kv.put("a", stream(), { length });
  expect(memory.peakMb).toBeLessThan(maxMb);
});
