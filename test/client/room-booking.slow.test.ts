/** Runs the room booking of docs/guides/choose-a-write.md from the text of its page, in simulated time. */
import { expect, test } from "vitest";
import { sectionsOf, withRecipe } from "./recipe-under-test.ts";

interface Rooms {
  readonly book: (id: string, room: string, start: number, end: number) => Promise<string>;
}

const rooms = sectionsOf("choose-a-write").get("Example: a room booking")!;

test.each([
  ["tx", ["booked", "taken"]],
  ["kv", ["booked", "booked"]],
])("Two callers who want the same hour, and list through %s, get %j", (store, expected) =>
  withRecipe<Rooms>(rooms.replace("(tx).list", `(${store}).list`), async (recipe) => {
    const [one, other] = [await recipe.start(), await recipe.start()];
    const results = await Promise.all([one.book("x", "a", 9, 11), other.book("y", "a", 10, 12)]);
    expect(results.toSorted()).toEqual(expected);
  }),
);

test("A booking can adjoin others, but cannot overlap one or end before its start", () =>
  withRecipe<Rooms>(rooms, async (recipe) => {
    const { book } = await recipe.start();
    expect(await book("inside", "attic", 9.5, 10)).toBe("taken");
    expect(await book("around", "attic", 8, 13)).toBe("taken");
    expect(await book("into", "attic", 8, 10)).toBe("taken");
    expect(await book("before", "attic", 8, 9)).toBe("booked");
    expect(await book("elsewhere", "cellar", 9, 11)).toBe("booked");
    await expect(book("reversed", "attic", 10, 7)).rejects.toMatchObject({ code: "invalid_value" });
  }));

test("A caller keeps a booking after a lost response, and in a retry", () =>
  withRecipe<Rooms>(rooms, async (recipe) => {
    const { book, loseCommitResponse } = await recipe.start();
    const [, result] = await Promise.all([loseCommitResponse(), book("x", "a", 9, 11)]);
    expect([result, await book("x", "a", 9, 11)]).toEqual(["booked", "booked"]);
    expect(await book("y", "a", 9, 11)).toBe("taken");
  }));

test("The id of a booking does not confirm other hours", () =>
  withRecipe<Rooms>(rooms, async (recipe) => {
    const { book } = await recipe.start();
    await book("x", "a", 9, 11);
    expect([await book("x", "a", 9, 15), await book("x", "a", 7, 11)]).toEqual(["taken", "taken"]);
  }));
