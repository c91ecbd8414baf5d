import { evictDurableObject, runInDurableObject } from "cloudflare:test";

/**
 * Evicts an object from memory. Use it instead of `evictDurableObject`, which throws if the object is not
 * running. A test cannot know that: two replicas commit a write without the third, which then stays
 * evicted, and the runtime evicts idle objects by itself. So this function starts the object first.
 */
export async function evict(stub: DurableObjectStub): Promise<void> {
  await runInDurableObject(stub, () => {});
  await evictDurableObject(stub);
}
