/** A write of a collection or a transaction stores its data as it was at the call. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection, type Schema, transact } from "../../src/structures/collection.ts";
import { queue } from "../../src/structures/queue.ts";
import { codeOf, withStore } from "./store.ts";

const names = ["a", "b", "c"];
const later = (schema: Schema): Schema => ({
  "~standard": {
    validate: (value) => Promise.resolve().then(() => schema["~standard"].validate(value)),
  },
});
const text = <Type>(type: Schema<unknown, Type> & z.ZodType<Type>, show: (of: Type) => string) =>
  z.object({ to: z.union([z.string(), type.transform(show)]) });

class Mail {
  #to = "";
  set(to: string): void {
    this.#to = to;
  }
  get to(): string {
    return this.#to;
  }
}

/** Each kind has a schema, a value, and a function that puts a name into the value. */
const kind = <Value>(schema: Schema, value: Value, set: (value: Value, name: string) => void) => ({
  schema,
  reuse: (name: string): Value => (set(value, name), value),
});
const bytes = text(z.instanceof(Uint8Array), (to) => new TextDecoder().decode(to));
const buffer = text(z.instanceof(ArrayBuffer), (to) => new TextDecoder().decode(to));
const date = text(z.date(), (to) => String.fromCharCode(+to));
const set = text(z.set(z.array(z.string())), (to) => [...to].join());
const map = text(z.map(z.number(), z.string()), (to) => to.get(0)!);
const kinds = Object.entries({
  "an object": kind(z.object({ to: z.string() }), { to: "" }, (mail, to) => (mail.to = to)),
  "an object that the schema passes on": kind(z.unknown(), { to: "" }, (v, to) => (v.to = to)),
  "an instance of a class": kind(z.object({ to: z.string() }), new Mail(), (v, to) => v.set(to)),
  "public fields of a class": kind(
    z.unknown(),
    new (class {
      to = "";
    })(),
    (v, to) => (v.to = to),
  ),
  bytes: kind(later(bytes), { to: new Uint8Array(1) }, (v, to) => v.to.set(Buffer.from(to))),
  "a Buffer": kind(later(bytes), { to: Buffer.alloc(1) }, (v, to) => v.to.write(to)),
  "an ArrayBuffer": kind(later(buffer), { to: new ArrayBuffer(1) }, (v, to) =>
    Buffer.from(v.to).write(to),
  ),
  "a date": kind(later(date), { to: new Date(0) }, (v, to) => v.to.setTime(to.charCodeAt(0))),
  "a Set": kind(later(set), { to: new Set([[""]]) }, (v, to) => ([...v.to][0]![0] = to)),
  "a Map": kind(later(map), { to: new Map([[0, ""]]) }, (v, to) => v.to.set(0, to)),
});

test.each(kinds)("A loop can reuse %s", (_, { schema, reuse }) =>
  withStore(async ({ kv }) => {
    // The first writes of a collection have conflicts with each other.
    const [first, second, third] = ["x", "y", "z"].map((name) => collection(name, schema));
    await Promise.all(names.map((name) => first!(kv).insert(name, reuse(name))));
    await transact(kv, (tx) =>
      Promise.all(names.map((name) => second!(tx).put(name, reuse(name)))),
    );
    await Promise.all(names.map((name) => third!(kv).update(name, () => reuse(name))));
    for (const each of [first!, second!, third!])
      expect((await each(kv).list()).items).toEqual(names.map((id) => ({ id, value: { to: id } })));
  }),
);

test("An asynchronous schema accepts a draft that is revoked after the call", () =>
  withStore(async ({ kv }) => {
    const schema = later(z.object({ to: z.string() }));
    const [mails, jobs] = [collection("mails", schema), queue("jobs", schema)(kv)];
    const withDraft = (write: (draft: object) => Promise<unknown>): Promise<unknown> => {
      const { proxy, revoke } = Proxy.revocable({ to: "a" }, {});
      const writing = write(proxy);
      revoke();
      return writing;
    };
    await withDraft((draft) => mails(kv).put("a", draft));
    await withDraft((draft) => mails(kv).insert("b", draft));
    await transact(kv, (tx) => withDraft((draft) => mails(tx).put("c", draft)));
    await withDraft((draft) => jobs.enqueue(draft));
    expect((await mails(kv).list()).items).toEqual(names.map((id) => ({ id, value: { to: "a" } })));
    expect((await jobs.claim())!.data).toEqual({ to: "a" });
  }));

test("A transaction copies values, metadata and options, and refuses bytes and cycles", () =>
  withStore(async ({ kv }) => {
    const lease = await kv.lease({ ttl: "1m" });
    const [mail, holder] = [{ to: "a" }, { id: lease.id }];
    await transact(kv, (tx) => {
      tx.put("a", mail, { metadata: mail, lease: holder });
      [mail.to, holder.id] = ["b", "other"];
    });
    const expected = { value: { to: "a" }, metadata: { to: "a" }, lease: lease.id };
    expect(await kv.entry("a", "json")).toMatchObject(expected);
    await lease.revoke();
    const cycle: unknown[] = [];
    cycle.push(cycle);
    expect([
      await codeOf(transact(kv, (tx) => tx.put("a", new Uint8Array(1) as never))),
      await codeOf(collection("x", z.unknown())(kv).put("a", cycle)),
    ]).toEqual(["bad_value", "bad_value"]);
  }));
