import { expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { RetainedMemory } from "../support/retained-memory.ts";
import { storeHeaders } from "./store-response.ts";

const [parts, partBytes] = [1700, 10_000];

test.each([
  [null, 19],
  [parts * partBytes, 3],
])("A stream of 17 MB with the length %s holds less than %i MB", async (length, maxMb) => {
  const fetch = async (_: string, { body }: RequestInit = {}) => {
    if (body instanceof ReadableStream) await body.pipeTo(new WritableStream());
    return new Response(null, { status: 201, headers: storeHeaders });
  };
  const kv = new QuorumKV({ fetch });
  await kv.put("a", "loads the code of responses");
  const memory = new RetainedMemory(0);
  async function* stream() {
    for (let i = 0; i < parts; i++) yield new Uint8Array(partBytes);
    memory.sample();
  }
  await kv.put("a", stream(), { length });
  expect(memory.peakMb).toBeLessThan(maxMb);
});
