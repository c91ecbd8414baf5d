/** Another tool changes a record without its index entries, and the application then saves that value. */
import { expect, test } from "vitest";
import { z } from "zod";
import { collection } from "../../src/structures/collection.ts";
import { codeOf, withStore } from "./store.ts";

const Book = z.object({ shelf: z.string() });

test("A put moves an edited record to its place in an index", () =>
  withStore(async ({ kv }) => {
    const books = collection("books", Book, { index: { shelf: (book) => book.shelf } })(kv);
    await books.put("emma", { shelf: "top" });
    await kv.put("books/emma", { shelf: "bottom" });
    await books.put("emma", { shelf: "bottom" });
    const { items } = await books.list({ index: "shelf", where: "bottom" });
    expect(items.map(({ id }) => id)).toEqual(["emma"]);
  }));

test("A put claims the unique value of an edited record", () =>
  withStore(async ({ kv }) => {
    const books = collection("books", Book, { unique: { shelf: (book) => book.shelf } })(kv);
    await books.put("emma", { shelf: "top" });
    await kv.put("books/emma", { shelf: "bottom" });
    await books.put("emma", { shelf: "bottom" });
    expect(await codeOf(books.put("ulysses", { shelf: "bottom" }))).toBe("not_unique");
  }));
