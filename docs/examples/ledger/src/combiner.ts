/** Runs the commands for a busy record in batches, each in one `transact`. Replace auction.ts with your own logic. */
import { DurableObject } from "cloudflare:workers";
import { QuorumKV } from "quorumkv";
import { transact, type Tx } from "quorumkv/collection";
import { apply, type Command, initialState, Refusal, type Result } from "./auction";

export interface CombinerEnv {
  readonly COMBINER: DurableObjectNamespace<Combiner>;
  readonly TIMEOUT_MS: number;
}

/** The final answer to a call. The store keeps errors too, or the second object could accept a call that the first has refused. */
export type Receipt = { readonly result: Result } | { readonly error: string };

type Call = PromiseWithResolvers<Receipt> & { readonly key: string; readonly command: Command };

/** The regions of the store's first two replicas. */
const regions = ["enam", "wnam"] as const;
/** Longer than a healthy call takes, because two active objects conflict with each other. */
const takeoverMs = 700;
/** A commit can have 128 writes: the record, and a receipt for each call. */
const maxBatch = 127;
const maxWaiting = 4 * maxBatch;
/** In characters of JSON. With these limits, no call can push its batch over the 1 MiB of a commit. */
const maxLength = { record: 100_000, result: 1000, error: 200 };
/** The store refuses a key with the segment "." or "..", which would fail the whole batch. */
const validName = /^(?!\.\.?$)[\w.:@|+-]{1,128}$/;

/**
 * Runs a command once, and returns the same receipt for each call with this id and command within 24 hours.
 * After a timeout or a failure of both objects it throws, and the outcome is unknown: retry with the same id.
 */
export async function send(env: CombinerEnv, record: string, id: string, command: Command) {
  if (![record, id].every((text) => typeof text === "string" && validName.test(text)))
    throw new RangeError(
      "a record's name and an id have 1 to 128 letters, digits or _ . : @ | + -, and are not . or ..",
    );
  const ask = async (locationHint: DurableObjectLocationHint): Promise<Receipt> =>
    env.COMBINER.getByName(`${locationHint}/${record}`, { locationHint }).run(record, id, command);
  const timers: ReturnType<typeof setTimeout>[] = [];
  const failAfter = (ms: number) =>
    new Promise<never>((_, reject) =>
      timers.push(setTimeout(() => reject(new Error("timeout")), ms)),
    );
  try {
    // After a deployment, the first object is busy again at once, and the second would lose every conflict with it.
    const first = ask(regions[0]).catch(() => ask(regions[0]));
    // A late first call stays open, since it can still be the faster one.
    const second = Promise.race([first, failAfter(takeoverMs)]).catch(() => ask(regions[1]));
    return await Promise.race([Promise.any([first, second]), failAfter(env.TIMEOUT_MS)]);
  } finally {
    for (const timer of timers) clearTimeout(timer);
  }
}

/** Serves one record, and stores nothing itself. Call it through `send`. */
export class Combiner extends DurableObject<CombinerEnv> {
  readonly #waiting: Call[] = [];

  run(record: string, id: string, command: Command): Promise<Receipt> {
    if (this.#waiting.length >= maxWaiting) throw new Error(`too many calls wait for ${record}`);
    const call = { ...Promise.withResolvers<Receipt>(), key: `receipts/${record}/${id}`, command };
    // Calls stay in the list until they are answered, so only one loop runs at a time.
    if (this.#waiting.push(call) === 1) void this.#commitAll(`records/${record}`);
    return call.promise;
  }

  async #commitAll(recordKey: string): Promise<void> {
    while (this.#waiting.length > 0) {
      let batch = this.#waiting.slice(0, maxBatch);
      try {
        const kv = new QuorumKV(this.ctx.exports.Store({ props: { namespace: "default" } }));
        const attempt = (tx: Tx) => {
          // After a conflict, the next attempt includes the calls that have arrived since.
          batch = this.#waiting.slice(0, maxBatch);
          return runBatch(tx, recordKey, batch);
        };
        const receipts = await transact(kv, attempt, { timeout: `${this.env.TIMEOUT_MS}ms` });
        for (const [i, call] of batch.entries()) call.resolve(receipts[i]!);
      } catch (error) {
        for (const call of batch) call.reject(error);
      }
      this.#waiting.splice(0, batch.length);
    }
  }
}

async function runBatch(tx: Tx, recordKey: string, batch: readonly Call[]): Promise<Receipt[]> {
  // These reads share one request. Reading the same keys again below needs none.
  const [stored] = await Promise.all([tx.get(recordKey), ...batch.map(({ key }) => tx.get(key))]);
  const before = stored ?? JSON.stringify(initialState);
  let json = before;
  const receipts: Receipt[] = [];
  for (const { key, command } of batch) {
    // A transaction sees its own writes, so this also finds a duplicate within the batch.
    let first = await tx.get<{ hash: string; receipt: Receipt }>(key, "json");
    const hash = await hashOf(command);
    if (first === null) {
      const [record, receipt] = runCommand(json, command);
      json = record;
      first = { hash, receipt: JSON.parse(receipt) };
      tx.put(key, first, { ttl: "24h" });
    }
    receipts.push(
      first.hash === hash ? first.receipt : { error: "another command has used this id" },
    );
  }
  if (json !== before) tx.put(recordKey, json, { contentType: "application/json" });
  return receipts;
}

async function hashOf(command: Command): Promise<string> {
  const bytes = new TextEncoder().encode(JSON.stringify(command));
  return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes)).toBase64();
}

/** The logic gets copies, so a command that throws changes nothing, and a second attempt starts afresh. */
function runCommand(json: string, command: Command): [record: string, receipt: string] {
  try {
    const state = JSON.parse(json);
    // With this type, an async `apply` does not compile. Its refusals would count as successes.
    const result: Result = apply(state, structuredClone(command));
    const receipt = JSON.stringify({ result });
    const record = JSON.stringify(state);
    if (record.length > maxLength.record || receipt.length > maxLength.result)
      throw new Refusal("the record or the result is too large");
    return [record, receipt];
  } catch (error) {
    if (!(error instanceof Refusal)) console.error("a command has failed:", error);
    const message = error instanceof Refusal ? error.message : "internal error";
    return [json, JSON.stringify({ error: message.slice(0, maxLength.error) })];
  }
}
