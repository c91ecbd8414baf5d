/** The formats that a user can state for a file. */
export const statedFormats = [
  "export",
  "csv",
  "list",
  "jsonl",
  "object",
  "consul",
  "etcd",
] as const;

export type StatedFormat = (typeof statedFormats)[number];

/** `powershell` is a list inside the object that Windows PowerShell writes around some arrays. */
export type FileFormat = StatedFormat | "powershell";

/** Whether columns like `ttl` and `metadata` describe the key, or are data. */
export const columnUses = ["use", "ignore"] as const;

export type ColumnUse = (typeof columnUses)[number];

/** An option of the reader that can resolve an error. Each interface has its own name for it. */
export type FileOption =
  | "format"
  | "encoding"
  | "keyColumn"
  | "valueColumn"
  | "wholeRow"
  | "otherColumns";

export const partialExportRefused =
  "the export has only the keys with a prefix, or comes from a damaged replica, so it cannot replace a whole namespace: import it without replacing";
