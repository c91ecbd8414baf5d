import assert from "node:assert/strict";
import { QuorumKVError } from "quorumkv";
import { collection, transact } from "quorumkv/collection";
import { queue } from "quorumkv/queue";
import { z } from "zod";

const users = collection("users", z.object({ email: z.string() }), {
  unique: { email: (user) => user.email },
});
const mails = queue("mails", z.string(), { timeout: "1h" });

/** The exports share their transactions and errors. After its abort, a listener does not keep the process alive. */
export default async function (kv) {
  const stop = new AbortController();
  const { signal } = stop;
  const listening = mails(kv).listen((job) => (tx) => tx.put(`sent/${job.data}`, ""), { signal });
  const signUp = (id, email) =>
    transact(kv, async (tx) => {
      await mails(tx).enqueue(id);
      await users(tx).put(id, { email });
    });
  // The listener has a timer for this job.
  await mails(kv).enqueue("later", { delay: "1d" });
  for (const id of ["ann", "bob"]) {
    const { revision } = await kv.list({ prefix: "sent/" });
    await signUp(id, `${id}@example.com`);
    for await (const { key } of kv.watch({ prefix: "sent/", from: revision })) {
      assert.equal(key, `sent/${id}`);
      break;
    }
  }
  await assert.rejects(
    signUp("eve", "ann@example.com"),
    (error) => error instanceof QuorumKVError && error.code === "not_unique",
  );
  stop.abort();
  await listening;
  assert.equal((await users(kv).find("email", "bob@example.com")).id, "bob");
  assert.equal(await kv.count({ prefix: "mails:due/" }), 1);
}
