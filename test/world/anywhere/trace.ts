import type { EdgeBindings } from "../../../src/base/bindings.ts";
import { fromBytes } from "../../../src/protocol/codec.ts";
import type { ObservedCall } from "../network.ts";

/** The calls of one request and of the objects, as lines of text. Times are in ms since the trace began. */
export class Trace {
  readonly #startMs = Date.now();
  readonly #lines: { readonly atMs: number; text: string }[] = [];
  /** The isolate keeps its knowledge with its bindings, so all its requests need the same ones. */
  #bindings: EdgeBindings | null = null;

  get lines(): string[] {
    return this.#lines.map(({ atMs, text }) => `${String(atMs).padStart(5)} ${text}`);
  }

  /** Adds a line. Returns a function that appends the end of its call. */
  add(text: string): () => void {
    const line = { atMs: Date.now() - this.#startMs, text };
    this.#lines.push(line);
    return () => void (line.text += ` (ends ${Date.now() - this.#startMs})`);
  }

  addHandled({ from, to, path, request, response }: ObservedCall): void {
    this.add(`    ${from} > ${to} ${path} ${describe(request)} => ${describe(response)}`);
  }

  /** Returns bindings that add each call of the edge when it leaves. */
  wrap(bindings: EdgeBindings): EdgeBindings {
    const { REPLICA } = bindings;
    const get = (id: DurableObjectId, options: object) => ({
      fetch: (url: string, init: RequestInit) => {
        const about = init.body instanceof Uint8Array ? describe(fromBytes(init.body)) : "";
        const end = this.add(`EDGE > ${String(id)} ${new URL(url).pathname} ${about}`);
        return REPLICA.get(id, options).fetch(url, init).finally(end);
      },
    });
    return (this.#bindings ??= { ...bindings, REPLICA: { ...(REPLICA as object), get } as never });
  }
}

const describeItem = ({ type, term, granted, entries }: Record<string, string | []>): string =>
  [type, term, granted, entries?.length].filter((part) => part !== undefined).join(":");

/** Shortens the body of a call. */
function describe(body: unknown): string {
  if (body instanceof Error) return body.message;
  if (typeof body !== "object" || body === null)
    return String((body as string | number | null) ?? "");
  const parts = Object.entries(body).map(([name, value]) => {
    if (/^(requests|results|messages)$/.test(name)) return `[${value?.map(describeItem) ?? ""}]`;
    if (value === true) return /^(mustExist|edgeBootstraps|isFirstAttempt)$/.test(name) ? "" : name;
    return /^(type|role|leader|takeOverFrom)$/.test(name) ? `${name}=${value}` : "";
  });
  return parts.filter(Boolean).join(" ");
}
