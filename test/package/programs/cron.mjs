/** A Worker that enqueues a job with each record, and drains the queue in a cron trigger. */
import { QuorumKV } from "quorumkv";
import { collection } from "quorumkv/collection";
import { queue, transact } from "quorumkv/queue";
import { z } from "zod";

const User = z.object({ email: z.string(), mails: z.number().default(0) });
const users = collection("app/users", User, { unique: { email: (user) => user.email } });
const mails = queue("app/mails", z.string(), { timeout: "1h", retries: [] });
const forbidden = queue("other", z.string());

export default {
  async fetch(request, env) {
    const kv = new QuorumKV(env.KV, { timeout: "2m" });
    if (request.method === "GET") {
      return Response.json({
        users: (await users(kv).list()).items,
        dead: (await mails(kv).dead.list()).items.map(({ value }) => value),
      });
    }
    const { id, email, isOutside } = await request.json();
    const signUp = async (tx) => {
      await (isOutside ? forbidden : mails)(tx).enqueue(id);
      await users(tx).put(id, { email });
      return "saved";
    };
    try {
      return new Response(await transact(kv, signUp));
    } catch (error) {
      return new Response(error.code);
    }
  },

  async scheduled(_, env) {
    await mails(new QuorumKV(env.KV, { timeout: "2m" })).drain(({ data: id }) => {
      if (id === "bob") throw new Error("no mailbox");
      return (tx) => users(tx).update(id, (user) => ({ ...user, mails: user.mails + 1 }));
    });
  },
};
