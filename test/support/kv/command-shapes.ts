import type { Command } from "../../../src/kv/command.ts";

/**
 * Collects the _shapes_ of the commands of one log, to compare what the service sends with what a generator draws.
 * A shape is a type, a field that is present, null or empty, or a sequence such as a part that is sent twice.
 */
export class CommandShapes {
  readonly shapes = new Set<string>();
  readonly #requestIds = new Set<string>();
  /** True for each empty part, by upload and number. */
  readonly #uploads = new Map<string, Map<number, boolean>>();
  /** The pieces of restores that have begun. */
  readonly #pieces = new Set<string>();

  add(command: Command): void {
    if ("requestId" in command) {
      if (this.#requestIds.has(command.requestId)) return void this.shapes.add("request again");
      this.#requestIds.add(command.requestId);
    }
    this.#addFields("", command);
    if (command.type === "stage") {
      const parts = this.#uploads.get(command.upload) ?? new Map<number, boolean>();
      const { part, data } = command;
      if (part > 0) this.shapes.add("later part");
      if (part > 0 && !parts.has(part - 1)) this.shapes.add("part out of order");
      const isEmpty = data.byteLength === 0;
      if (parts.get(part) === true)
        this.shapes.add(`${isEmpty ? "empty" : "real"} part after an empty one`);
      this.#uploads.set(command.upload, parts.set(part, isEmpty));
    } else if (command.type === "openPiece") {
      const piece = `${command.restore}/${command.piece}`;
      if (command.piece > 1) this.shapes.add("later piece");
      if (this.#pieces.has(piece)) this.shapes.add("piece again");
      this.#pieces.add(piece);
    }
  }

  #addFields(path: string, value: unknown): void {
    if (value === undefined) return;
    const isEmpty = value === null || (value as { length?: number }).length === 0;
    if (isEmpty) {
      this.shapes.add(`${path} is ${value === null ? "null" : "empty"}`);
    } else if (Array.isArray(value)) {
      for (const item of value) this.#addFields(path, item);
    } else if (typeof value === "object" && !(value instanceof Uint8Array)) {
      const { type, ...fields } = value as { readonly type?: string };
      const own = type === undefined ? path : `${path} ${type}`.trim();
      this.shapes.add(own);
      // Both branches of a transaction have the same operations.
      for (const [name, field] of Object.entries(fields))
        this.#addFields(`${own}.${name === "else" ? "then" : name}`, field);
    } else this.shapes.add(typeof value === "boolean" ? `${path} is ${value}` : path);
  }
}
