/** The tree of keys in the dashboard. */
import { expect, test } from "vitest";
import { formatTotal, updateTotal } from "../../src/ui/model/total.ts";
import {
  addPage,
  applyChanges,
  foldersOf,
  type KeyChange,
  listRows,
  removeFolder,
  type Tree,
  type TreeItem,
} from "../../src/ui/model/tree.ts";

const key = (name: string, revision = 1): TreeItem => ({
  type: "key",
  name,
  revision,
  size: 1,
  preview: "",
  hasChanged: false,
});
const folder = (name: string): TreeItem => ({ type: "folder", name });
const put = (name: string, revision: number): KeyChange => ({
  type: "put",
  key: name,
  revision,
  size: 2,
  preview: "",
});
const remove = (name: string, revision: number): KeyChange => ({
  type: "delete",
  key: name,
  revision,
  size: null,
  preview: "",
});

const add = (tree: Tree, name: string, items: readonly TreeItem[], cursor: string | null): Tree =>
  addPage(tree, name, { items, cursor, last: items.at(-1)!.name });

const load = (name: string, items: readonly TreeItem[], cursor: string | null = null): Tree =>
  add(new Map(), name, items, cursor);

const names = (tree: Tree, open: readonly string[] = []): string[] =>
  listRows(tree, "", new Set(open)).map(({ type, name, depth }) => `${depth} ${type} ${name}`);

test("Folders come before keys, each in the order of their UTF-8 bytes, also over several pages", () => {
  const first = load("", [folder("b/"), key("a"), key("\uffee")], "next");
  const tree = add(first, "", [folder("😀/"), key("😀")], null);
  expect(names(tree)).toEqual([
    "0 folder b/",
    "0 folder 😀/",
    "0 key a",
    "0 key \uffee",
    "0 key 😀",
  ]);
});

test("Open folders show their content, and the end of a page that there is more", () => {
  const tree = add(load("", [folder("a/"), key("b")]), "a/", [key("a/"), key("a/b")], "next");
  expect(names(tree)).toEqual(["0 folder a/", "0 key b"]);
  expect(names(tree, ["a/"])).toEqual([
    "0 folder a/",
    "1 key a/",
    "1 key a/b",
    "1 more a/",
    "0 key b",
  ]);
});

test("New keys appear in all loaded folders", () => {
  const tree = add(load("", [folder("a/")]), "a/", [key("a/1")], null);
  const changed = applyChanges(tree, "/", [
    put("a/2", 2),
    put("a/b/c", 3),
    put("d/e", 4),
    put("f", 5),
  ]);
  expect(names(changed, ["a/"])).toEqual([
    "0 folder a/",
    "1 folder a/b/",
    "1 key a/1",
    "1 key a/2",
    "0 folder d/",
    "0 key f",
  ]);
});

test("Keys after the loaded part of a folder are left to the next page", () => {
  const tree = load("", [key("a"), key("c")], "next");
  expect(names(applyChanges(tree, "/", [put("b", 2), put("d", 3)]))).toEqual([
    "0 key a",
    "0 key b",
    "0 key c",
    "0 more ",
  ]);
});

test("A new folder appears also after the loaded part, and so does a key up to the deleted end of that part", () => {
  const tree = applyChanges(load("", [key("a"), key("c")], "next"), "/", [remove("c", 2)]);
  expect(names(applyChanges(tree, "/", [put("z/1", 3), put("b", 4), put("d", 5)]))).toEqual([
    "0 folder z/",
    "0 key a",
    "0 key b",
    "0 more ",
  ]);
});

test("A total follows the creations and deletions after its count", () => {
  const changes = [
    { ...put("a/counted", 5), isNew: true },
    { ...put("a/new", 6), isNew: true },
    { ...put("a/new", 7), isNew: false },
    { ...put("b/other", 8), isNew: true },
    { ...remove("a/1", 9), isNew: false },
    { ...remove("a/2", 9), type: "expire", isNew: false },
  ] as const;
  const total = updateTotal({ count: 10, isComplete: false, revision: 5 }, "a/", changes);
  expect(formatTotal(total)).toBe("more than 9 keys");
});

test("Changes that a folder shows already have no effect", () => {
  const tree = load("", [key("a", 5)]);
  expect(names(applyChanges(tree, "/", [remove("a", 4)]))).toEqual(["0 key a"]);
  expect(names(applyChanges(tree, "/", [remove("a", 6)]))).toEqual([]);
  expect(names(applyChanges(tree, "/", [remove("a", 6), put("a", 7)]))).toEqual(["0 key a"]);
});

test("A folder stays until it is known to be empty", () => {
  const tree = add(load("", [folder("a/")]), "a/", [key("a/1")], null);
  const changed = applyChanges(tree, "/", [remove("a/1", 2)]);
  expect(names(changed, ["a/"])).toEqual(["0 folder a/"]);
  expect(names(removeFolder(changed, "a/"))).toEqual([]);
});

test.each([
  ["a/b/c", "", ["a/", "a/b/"]],
  ["a/b/c", "a/", ["a/b/"]],
  ["/a//", "", ["/", "/a/", "/a//"]],
  ["a", "", []],
])("%j below %j is in the folders %j", (name, root, folders) => {
  expect(foldersOf(name, root, "/")).toEqual(folders);
});
